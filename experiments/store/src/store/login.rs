//! Logins with a password. Servers lock an account after a few wrong passwords, so a refused one is never sent again.

use super::Address;
use std::sync::{Arc, OnceLock};
use tidemark_node::request::{Code, Refusal};
use tokio::sync::Mutex;

/// What all copies of an address know about its logins.
#[derive(Clone, Default)]
#[doc(hidden)]
pub struct Logins(Arc<State>);

#[derive(Default)]
struct State {
    /// Held during a login, so that a wrong password is tried only once.
    turn: Mutex<()>,
    denial: OnceLock<String>,
}

/// Why there is no connection.
pub enum NoLogin {
    /// The server refused the user or the password, in these words.
    Denied(String),
    /// Anything else. Another attempt may succeed.
    Failed(String),
}

impl Logins {
    /// The server's words, if it has refused the password.
    pub fn denial(&self) -> Option<&str> {
        self.0.denial.get().map(String::as_str)
    }
}

impl Address {
    /// Makes an attempt to log in, unless the password was refused before. `variable` is where the password may come from.
    ///
    /// No request was sent yet when this fails.
    #[doc(hidden)]
    pub async fn log_in<C>(
        &self,
        variable: &str,
        attempt: impl Future<Output = Result<C, NoLogin>>,
    ) -> Result<C, Refusal> {
        let refuse = |why: String| Refusal::new(Code::FailedPrecondition, why);
        let state = &self.logins().0;
        let turn = match self.password(variable) {
            Some(_) => Some(state.turn.lock().await),
            None => None,
        };
        if let Some(denial) = state.denial.get() {
            return Err(refuse(denial.clone()));
        }
        attempt.await.map_err(|why| match why {
            NoLogin::Denied(why) if turn.is_some() => {
                refuse(state.denial.get_or_init(|| why).clone())
            }
            NoLogin::Denied(why) | NoLogin::Failed(why) => refuse(why),
        })
    }
}
