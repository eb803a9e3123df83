// Enhances forms and the region switch. Only file uploads and adding several rows at once require this script.
"use strict";

{
  /**
   * Finds an element that the page is known to contain.
   * @template {Element} T
   * @param {ParentNode} parent
   * @param {string} selector
   * @param {new () => T} type
   */
  const find = (parent, selector, type) => {
    const element = parent.querySelector(selector);
    if (!(element instanceof type)) throw new Error(`the page has no ${selector}`);
    return element;
  };

  const showConditionalFields = () => {
    for (const field of document.querySelectorAll(".form [data-when]")) {
      const select = find(document, `#field-${field.getAttribute("data-when")}`, HTMLSelectElement);
      field.toggleAttribute("hidden", !field.getAttribute("data-values")?.split(" ").includes(select.value));
    }
  };

  /**
   * The server reads rows by consecutive index.
   * @param {Element} rows
   */
  const renumber = (rows) => {
    rows.querySelectorAll(".row").forEach((row, index) => {
      for (const control of row.children) {
        for (const attribute of control.attributes) {
          if (attribute.name === "name") attribute.value = attribute.value.replace(/\d+/, `${index}`);
          if (attribute.name === "aria-label") attribute.value = attribute.value.replace(/\d+/, `${index + 1}`);
        }
      }
    });
  };

  for (const rows of document.querySelectorAll(".form .rows")) {
    for (const button of rows.querySelectorAll("button")) button.hidden = false;
    const add = find(rows, "[data-add-row]", HTMLElement);
    const blank = find(rows, ".row:last-of-type", Element).cloneNode(true);
    rows.addEventListener("click", ({ target }) => {
      if (target === add) {
        add.before(blank.cloneNode(true));
        find(rows, ".row:last-of-type input", HTMLElement).focus();
      } else if (target instanceof Element && target.matches("[data-remove-row]")) {
        target.closest(".row")?.remove();
        add.focus();
      }
      renumber(rows);
    });
  }

  /** @param {HTMLInputElement} input */
  const attachFile = (input) => {
    const file = input.files?.[0];
    const content = find(document, `#${input.id} + input`, HTMLInputElement);
    const status = find(document, `#${input.id} ~ output`, HTMLElement);
    /** @type {(text: string, className: string) => void} */
    const report = (text, className) => Object.assign(status, { textContent: text, className });
    content.value = "";
    report("", "hint");
    if (!file) return;
    if (file.size > Number(input.dataset.bytesMax)) {
      input.value = "";
      report(`${file.name} is too large.`, "field-error");
      return;
    }
    const name = find(document, "#field-key", HTMLInputElement);
    if (!name.value || name.value === name.dataset.suggested) name.value = name.dataset.suggested = file.name;
    const submit = find(document, ".submit button", HTMLButtonElement);
    const reader = new FileReader();
    reader.onload = () => {
      const base64 = (String(reader.result).split(",")[1] ?? "").replaceAll("+", "-").replaceAll("/", "_");
      content.value = `data:${file.type || "application/octet-stream"};base64,${base64}`;
    };
    reader.onerror = () => report(`Failed to read ${file.name}.`, "field-error");
    reader.onloadend = () => { submit.disabled = false; };
    submit.disabled = true;
    reader.readAsDataURL(file);
  };

  const form = document.querySelector(".form");
  form?.addEventListener("change", ({ target }) => {
    if (target instanceof HTMLInputElement && target.type === "file") attachFile(target);
    showConditionalFields();
  });
  form?.addEventListener("submit", () => form.setAttribute("aria-busy", "true"));
  showConditionalFields();
  // The Back button restores the form's state.
  addEventListener("pageshow", () => {
    form?.removeAttribute("aria-busy");
    showConditionalFields();
  });

  const scope = find(document, ".scope", HTMLDetailsElement);
  scope.addEventListener("toggle", async () => {
    const link = scope.querySelector("[data-regions] > a");
    if (!scope.open || !(link instanceof HTMLAnchorElement)) return;
    // After a failure the link remains, and its page reports the error.
    const page = await fetch(link.href).then((response) => response.text()).catch(() => "");
    const regions = new DOMParser().parseFromString(page, "text/html").querySelector(".regions");
    if (regions) link.replaceWith(regions);
  });
  document.addEventListener("click", ({ target }) => {
    if (target instanceof Node && !scope.contains(target)) scope.open = false;
  });
  scope.addEventListener("keydown", ({ key }) => {
    if (key !== "Escape") return;
    scope.open = false;
    find(scope, "summary", HTMLElement).focus();
  });
}
