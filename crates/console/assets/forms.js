// Enhances forms and the region switch. Only file uploads and adding several rows at once require this script.
"use strict";

{
  const showConditionalFields = () => {
    for (const field of document.querySelectorAll(".form [data-when]")) {
      const select = field.closest("form").elements[field.dataset.when];
      field.hidden = !field.dataset.values.split(" ").includes(select.value);
    }
  };

  // The server reads rows by consecutive index.
  const renumber = (rows) => {
    rows.querySelectorAll(".row").forEach((row, index) => {
      for (const control of row.children) {
        control.name = control.name.replace(/\.\d+\./, `.${index}.`);
        control.setAttribute("aria-label", control.getAttribute("aria-label").replace(/\d+/, index + 1));
      }
    });
  };

  for (const rows of document.querySelectorAll(".form .rows")) {
    for (const button of rows.querySelectorAll("button")) button.hidden = false;
    const add = rows.querySelector("[data-add-row]");
    const blank = add.previousElementSibling.cloneNode(true);
    rows.addEventListener("click", ({ target }) => {
      if (target === add) {
        add.before(blank.cloneNode(true));
        add.previousElementSibling.querySelector("input").focus();
      } else if (target.matches("[data-remove-row]")) {
        target.closest(".row").remove();
        add.focus();
      }
      renumber(rows);
    });
  }

  const attachFile = (input) => {
    const [file] = input.files;
    const content = input.nextElementSibling;
    const status = content.nextElementSibling;
    const report = (text, className) => Object.assign(status, { textContent: text, className });
    content.value = "";
    report("", "hint");
    if (!file) return;
    if (file.size > Number(input.dataset.bytesMax)) {
      input.value = "";
      report(`${file.name} is too large.`, "field-error");
      return;
    }
    const name = input.form.elements.key;
    if (!name.value || name.value === name.dataset.suggested) name.value = name.dataset.suggested = file.name;
    const submit = input.form.querySelector(".submit button");
    const reader = new FileReader();
    reader.onload = () => {
      const base64 = (reader.result.split(",")[1] ?? "").replaceAll("+", "-").replaceAll("/", "_");
      content.value = `data:${file.type || "application/octet-stream"};base64,${base64}`;
    };
    reader.onerror = () => report(`Failed to read ${file.name}.`, "field-error");
    reader.onloadend = () => { submit.disabled = false; };
    submit.disabled = true;
    reader.readAsDataURL(file);
  };

  const form = document.querySelector(".form");
  form?.addEventListener("change", ({ target }) => target.type === "file" ? attachFile(target) : showConditionalFields());
  form?.addEventListener("submit", () => form.setAttribute("aria-busy", "true"));
  showConditionalFields();
  // The Back button restores the form's state.
  addEventListener("pageshow", () => {
    form?.removeAttribute("aria-busy");
    showConditionalFields();
  });

  const scope = document.querySelector(".scope");
  scope.addEventListener("toggle", async () => {
    const link = scope.querySelector("[data-regions] > a");
    if (!scope.open || !link) return;
    // After a failure the link remains, and its page reports the error.
    const page = await fetch(link.href).then((response) => response.text()).catch(() => "");
    const regions = new DOMParser().parseFromString(page, "text/html").querySelector(".regions");
    if (regions) link.replaceWith(regions);
  });
  document.addEventListener("click", ({ target }) => {
    if (!scope.contains(target)) scope.open = false;
  });
  scope.addEventListener("keydown", ({ key }) => {
    if (key !== "Escape") return;
    scope.open = false;
    scope.querySelector("summary").focus();
  });
}
