//! The start of every command that is printed: the way in which this program itself was called.

/// Returns what to type for this program, so that printed commands can be pasted as they are.
pub fn program() -> String {
    let is_set = |name: &str| std::env::var_os(name).is_some();
    if is_set("CARGO") && is_set("CARGO_MANIFEST_DIR") {
        let release = if cfg!(debug_assertions) {
            ""
        } else {
            " --release"
        };
        return format!("cargo run{release} --");
    }
    let name = std::env::args_os().next();
    name.map_or_else(
        || "tidemark".to_owned(),
        |name| quoted(&name.to_string_lossy()),
    )
}

/// Quotes a word for a shell, if it needs that.
pub fn quoted(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./=,:".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.to_owned();
    }
    let quoted = shlex::Quoter::new().allow_nul(true).quote(word);
    quoted.expect("only NUL cannot be quoted").into_owned()
}
