// The report's timeline: zooms in on a fault or a range, and filters by key.
{
  const section = document.getElementById("explore");
  const { timeline: data, faults, shades, from, until } = JSON.parse(section.querySelector("script").textContent);
  const key = section.querySelector("select");
  let range = [from, until];
  const show = timeline(section.querySelector(".timeline"), (...dragged) => zoom(dragged, null));
  const draw = () => show({ bins: key.value === "" ? data.all : data.keys[key.value][1], width: data.width_s, faults: shades, from: range[0], until: range[1] });
  function zoom(to, pressed) {
    range = to;
    for (const button of section.querySelectorAll("button")) button.setAttribute("aria-pressed", button === pressed);
    draw();
  }
  for (const button of section.querySelectorAll("button")) {
    const fault = faults[button.value];
    const margin = fault && Math.max((fault.until - fault.from) / 4, 5 * data.width_s);
    button.onclick = () => zoom(fault ? [Math.max(from, fault.from - margin), Math.min(until, fault.until + margin)] : [from, until], button);
  }
  key.onchange = draw;
  // While the chapter is folded, the plots may have no width to be drawn in.
  section.closest("details").ontoggle = draw;
  document.documentElement.classList.add("scripted");
  draw();
}
