// The console works without this. It adds: a page that stays current, the keyboard, and buttons that copy.
"use strict";

const EVERY_MS = 5000;
const body = document.body;

// ---- Copying, also where the page came by plain HTTP and browsers lend no clipboard.

async function copy(button) {
  const code = button.parentElement.querySelector("code, pre");
  try {
    await navigator.clipboard.writeText(code.textContent);
  } catch {
    getSelection().selectAllChildren(code);
    document.execCommand("copy");
  }
  const said = button.textContent;
  button.textContent = "Copied";
  setTimeout(() => { button.textContent = said; }, 1500);
}

function equip(root) {
  for (const button of root.querySelectorAll("button[data-copy][hidden]")) button.hidden = false;
}

document.addEventListener("click", (event) => {
  const button = event.target.closest("button");
  if (button?.matches("[data-copy]")) copy(button);
  if (button?.matches("[data-pause]")) pause(button);
});

// A form is sent once, however often somebody clicks.
document.addEventListener("submit", (event) => {
  if (event.target.method !== "post") return;
  if (event.target.dataset.sent) event.preventDefault();
  event.target.dataset.sent = "1";
  setTimeout(() => delete event.target.dataset.sent, 4000);
});

// ---- Staying current. Only what differs is changed, so that place, selection, focus and what is open stay.

function same(a, b) {
  return a.nodeType === b.nodeType && a.nodeName === b.nodeName && a.id === b.id;
}

function renew(old, now) {
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.data !== now.data) old.data = now.data;
    return;
  }
  // What somebody writes is theirs.
  if (old.matches("input, textarea, select, [data-copy], [data-keep]")) return;
  // A form field named "attributes" shadows the form's property of that name.
  for (const name of now.getAttributeNames()) {
    const value = now.getAttribute(name);
    if (old.getAttribute(name) !== value && name !== "open") old.setAttribute(name, value);
  }
  for (const name of old.getAttributeNames()) {
    if (!now.hasAttribute(name) && name !== "open") old.removeAttribute(name);
  }
  const [before, after] = [[...old.childNodes], [...now.childNodes]];
  after.forEach((child, place) => {
    const there = before[place];
    if (!there) old.append(child);
    else if (same(there, child)) renew(there, child);
    else there.replaceWith(child);
  });
  before.slice(after.length).forEach((child) => child.remove());
}

let isPaused = sessionStorage.getItem("paused") === "yes";
let timer;

function tell(text) {
  let said = document.getElementById("offline");
  if (!text) { said?.remove(); return; }
  if (!said) {
    said = document.createElement("p");
    said.id = "offline";
    said.className = "stale";
    said.setAttribute("role", "status");
    document.getElementById("main").before(said);
  }
  if (said.textContent !== text) said.textContent = text;
}

async function refresh() {
  const at = new Date(Number(body.dataset.at)).toISOString().replace("T", " ").slice(0, 19) + " UTC";
  try {
    const answer = await fetch(location.href, { headers: { accept: "text/html" }, signal: AbortSignal.timeout(8000) });
    if (answer.status === 401) { location.reload(); return; }
    const page = new DOMParser().parseFromString(await answer.text(), "text/html");
    if (!page.getElementById("main")) throw new Error("the response is not a console page");
    // The node lives, but cannot say anything new: what is here is worth more.
    if (answer.status >= 500 && !document.querySelector("[data-refused]")) {
      tell(`Failed to refresh this page. Showing data from ${at}.`);
      return;
    }
    for (const part of ["main", "nav", "footer"]) renew(document.querySelector(part), page.querySelector(part));
    document.title = page.title;
    body.dataset.at = page.body.dataset.at;
    equip(document);
    label();
    tell("");
  } catch {
    tell(`This node is not responding. Showing data from ${at} and retrying every few seconds. You can also use the console of another node.`);
  } finally {
    schedule();
  }
}

function schedule() {
  clearTimeout(timer);
  if (!isPaused && "live" in body.dataset) timer = setTimeout(() => document.hidden ? schedule() : refresh(), EVERY_MS);
}

function label() {
  const button = document.querySelector("[data-pause]");
  if (!button) return;
  button.hidden = false;
  button.textContent = isPaused ? "Resume" : "Pause";
  button.title = isPaused ? "Auto-refresh is paused" : "The page refreshes every 5 seconds";
}

function pause() {
  isPaused = !isPaused;
  sessionStorage.setItem("paused", isPaused ? "yes" : "no");
  label();
  if (isPaused) clearTimeout(timer); else refresh();
}

// ---- The keyboard: / searches, j and k go through the rows, Enter opens one as any link.

function step(by) {
  const rows = [...document.querySelectorAll("[data-row]")].filter((row) => row.querySelector("a"));
  const here = rows.findIndex((row) => row.contains(document.activeElement));
  const next = rows[here < 0 ? (by > 0 ? 0 : rows.length - 1) : Math.min(Math.max(here + by, 0), rows.length - 1)];
  next?.querySelector("a.next, td.name a, a").focus();
}

document.addEventListener("keydown", (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey) return;
  const isWriting = event.target.matches("input, textarea, select");
  if (event.key === "Escape" && isWriting) event.target.blur();
  if (isWriting) return;
  if (event.key === "/") { event.preventDefault(); document.querySelector(".search input")?.select(); document.querySelector(".search input")?.focus(); }
  if (event.key === "j") step(1);
  if (event.key === "k") step(-1);
});

// ---- Who follows a link from elsewhere is signed in, but the browser does not say so at first.

if ("door" in body.dataset) {
  fetch(location.href).then((answer) => { if (answer.ok) location.replace(location.href); });
} else {
  equip(document);
  label();
  schedule();
}
