// The pages of `tidemark serve`. The server renders all text; this script only puts it in place.
const part = (id) => document.getElementById(id);

if (part("filter")) {
  const filter = part("filter"), rows = [...document.querySelectorAll(".results li")];
  function apply() {
    const words = filter.value.toLowerCase().split(/\s+/);
    for (const row of rows) row.hidden = !words.every((word) => row.dataset.text.includes(word));
    part("nothing").hidden = rows.some((row) => !row.hidden);
    if (rows.length) part("compare").disabled = document.querySelectorAll(".results :checked").length !== 2;
  }
  // The server has left out the rows that the submitted filter excludes.
  filter.oninput = () => filter.defaultValue && !filter.value && filter.form.submit();
  addEventListener("input", apply);
  // After "back", the browser restores the filter and the ticks without an input event.
  addEventListener("pageshow", () => setTimeout(apply));
}

if (part("live")) {
  const run = part("live").dataset.run;
  const plot = timeline(document.querySelector(".timeline"));
  const [reads, notice, shown] = [part("reads"), part("notice"), {}];
  const controls = document.querySelector("fieldset") ?? {}, isReadOnly = controls.disabled;
  let chosen = null, toldAt = 0;

  async function tell() {
    const wanted = () => chosen ?? reads.querySelector("button")?.value;
    const read = wanted();
    if (!read) return;
    toldAt = Date.now();
    const response = await fetch(`/live/story?run=${run}&read=${read}`).catch(() => null);
    const text = await response?.text();
    // A story that the server has forgotten stays on the page.
    if (response?.ok && read === wanted() && part("story").textContent !== text) part("story").textContent = text;
    for (const button of reads.querySelectorAll("button")) button.setAttribute("aria-pressed", button.value === chosen);
  }
  reads.onclick = ({ target }) => {
    const read = target.closest("button")?.value;
    chosen = read === chosen ? null : read;
    tell();
  };

  // A notice takes the place of the clock. Links lead nowhere once the server has gone.
  function announce(html, hasServer) {
    notice.innerHTML = html;
    part("clock").hidden = html !== "";
    controls.disabled = isReadOnly || html !== "";
    for (const link of document.querySelectorAll(".bar a")) link.style.visibility = hasServer ? "" : "hidden";
  }

  const events = new EventSource(`/live/events?run=${run}`);
  events.onmessage = ({ data }) => {
    const { parts, timeline: plots, faults, from, until } = JSON.parse(data);
    if (!parts) return;
    announce("", true);
    // An answer is about the faults that were active then.
    if (parts.faults !== shown.faults) part("answer").textContent = "";
    for (const [id, html] of Object.entries(parts)) {
      // The list holds still while someone chooses from it.
      const isHeld = id === "reads" && (chosen || reads.matches(":focus-within:has(:focus-visible)") || matchMedia("(hover)").matches && reads.matches(":hover"));
      if (html !== shown[id] && !isHeld) part(id).innerHTML = shown[id] = html;
    }
    plot({ bins: plots.all, width: plots.width_s, faults, from, until: Math.max(until, 1), size: 1, recent: 3 });
    if (Date.now() - toldAt > 1000) tell();
  };
  events.onerror = () => announce("Connection lost. If the run was killed, <code>tidemark observe</code> writes its report.", false);
  events.addEventListener("over", ({ data }) => {
    events.close();
    announce(data, !("endsWithRun" in part("live").dataset));
  });

  for (const form of document.forms) {
    form.onsubmit = async (event) => {
      event.preventDefault();
      const response = await fetch(form.action, { method: "POST", body: new URLSearchParams(new FormData(form)) }).catch(() => null);
      part("answer").textContent = await response?.text() ?? "The server does not answer.";
      part("answer").classList.toggle("down", !response?.ok);
    };
  }
}
