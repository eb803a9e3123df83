// Continues a message search step by step, until it completes, reaches a limit or is cancelled.

/** Consecutive failures of one step, such as during a leader election, before the search stops. */
const ATTEMPTS_MAX = 3;
const RETRY_MS = 1000;

/** @param {string} name @param {Document} page */
const part = (name, page = document) => /** @type {HTMLElement} */ (page.getElementById(`scan-${name}`));

/** @param {string} url @param {AbortSignal} signal */
async function load(url, signal) {
  for (let attempt = 1; ; attempt++) {
    const response = await fetch(url, { signal });
    const page = new DOMParser().parseFromString(await response.text(), "text/html");
    if (part("next", page)) return page;
    if (response.status < 500 || attempt === ATTEMPTS_MAX) {
      throw new Error(page.querySelector("main p")?.textContent ?? `HTTP ${response.status}`);
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
}

/** @param {Document} page */
function merge(page) {
  part("matches").append(...part("matches", page).children);
  for (const name of ["counts", "progress", "next"]) part(name).replaceWith(part(name, page));
}

async function run() {
  const controller = new AbortController();
  const [state, cancel] = [part("state"), part("cancel")];
  cancel.onclick = () => controller.abort();
  cancel.hidden = false;
  cancel.focus();
  state.textContent = "Searching…";
  try {
    let page;
    do {
      part("next").hidden = true;
      page = await load(part("next").getAttribute("href") ?? "", controller.signal);
      merge(page);
    } while (part("next").hasAttribute("data-running"));
    state.textContent = part("state", page).textContent;
  } catch (error) {
    state.textContent = controller.signal.aborted ? "Search cancelled." : `Search failed. ${error}`;
    part("next").hidden = false;
  }
  if (document.activeElement === cancel) part("next").focus();
  cancel.hidden = true;
}

document.addEventListener("click", (event) => {
  if (event.target !== part("next")) return;
  event.preventDefault();
  run();
});

if (part("next")?.hasAttribute("data-running")) run();
