//! Renders a form. Each hint and error is associated with its control, and the first invalid control receives the focus.

use maud::{Html, html};

use super::{Control, Form, Kind, Row, decode_rows};
use crate::documents::PageError;
use crate::layout::{copyable_command, token};
use crate::words;

/// An API error can quote an entire message body.
const ERROR_CHARS_MAX: usize = 1_000;

impl Form<'_> {
    pub(crate) fn heading(&self) -> &str {
        &self.title
    }

    /// Renders the form after a failed API call.
    pub(crate) fn render_failure(&mut self, failure: &PageError) -> Html {
        let message = words::capital(&words::truncate_line(&failure.why, ERROR_CHARS_MAX));
        if let Some(name) = self.field_of(failure) {
            self.reject(name, message);
            return self.render();
        }
        html! {
            div.reason role="alert" data-refused {
                p.what { @if failure.status == 403 { "Access denied" } @else { "Request failed" } }
                p { bdi { (message) } }
                @if failure.is_unavailable() { p { "The request may still have taken effect. Check before you retry." } }
            }
            (self.render())
        }
    }

    pub(crate) fn render(&self) -> Html {
        let invalid = self.controls.iter().find(|control| control.error.is_some());
        let first = self.controls.first().filter(|_| self.input.is_none());
        let focused = invalid.or(first).map(|control| control.field.name);
        let saved: Vec<&str> = self
            .controls
            .iter()
            .filter(|control| control.is_saved)
            .map(|control| control.field.label)
            .collect();
        let (advanced, basic): (Vec<&Control>, Vec<&Control>) = self
            .controls
            .iter()
            .partition(|control| control.is_advanced);
        let is_expanded = self.stored.is_some()
            || advanced
                .iter()
                .any(|control| control.error.is_some() || control.value != control.original);
        html! {
            @if !self.view.may_change { (read_only()) }
            @if !saved.is_empty() { p.stale role="status" { "Only these changes were saved: " (saved.join(", ")) "." } }
            form.form method="post" novalidate {
                (token(self.view))
                @if self.stored.is_some() {
                    @for control in &self.controls { input type="hidden" name={ "original." (control.field.name) } value=(control.original); }
                }
                @if !self.description.is_empty() { p.description { (self.description) } }
                fieldset disabled[!self.view.may_change] {
                    @for control in basic { (control.markup(focused)) }
                    @if !advanced.is_empty() {
                        details open[is_expanded] { summary { "Advanced settings" } @for control in advanced { (control.markup(focused)) } }
                    }
                    div.toolbar.submit {
                        button.main.harm[self.is_destructive] { (self.button) }
                        a.button href=(self.back) { "Cancel" }
                    }
                }
            }
        }
    }
}

fn read_only() -> Html {
    html! {
        div.stale role="status" {
            p { strong { "The console is read-only." } " To allow changes, set " code { "console.changes = true" } " or restart the node with this option:" }
            (copyable_command("levada serve --console-changes"))
        }
    }
}

impl Control {
    fn markup(&self, focused: Option<&str>) -> Html {
        let field = &self.field;
        let id = format!("field-{}", field.name);
        let input = self.input(&id, focused == Some(field.name));
        let label = html! { label id={ (id) "-label" } for=(id) { (field.label) } };
        html! {
            @if field.kind == Kind::Hidden { (input) } @else {
                div.field data-when=[field.condition.map(|(select, _)| select)] data-values=[field.condition.map(|(_, values)| values.join(" "))] {
                    @match field.kind {
                        Kind::Checkbox => { (input) " " (label) }
                        Kind::Select(_) | Kind::File { .. } => { (label) (input) }
                        Kind::Rows { .. } => { b id={ (id) "-label" } { (field.label) } (input) }
                        _ => { (label) @if !field.is_required { " " small { "optional" } } (input) }
                    }
                    div id={ (id) "-help" } {
                        @if let Some(error) = &self.error { p.field-error role="alert" { bdi { (error) } } }
                        @if !field.hint.is_empty() { p.hint { (field.hint) } }
                    }
                }
            }
        }
    }

    fn input(&self, id: &str, is_focused: bool) -> Html {
        let (name, value, is_required) =
            (self.field.name, self.value.as_str(), self.field.is_required);
        let help = format!("{id}-help");
        let invalid = self.error.as_ref().map(|_| "true");
        let list = (!self.suggestions.is_empty()).then(|| format!("{id}-list"));
        html! {
            @match self.field.kind {
                Kind::Text => {
                    input id=(id) name=(name) type="text" value=(value) list=[list.as_deref()] autocomplete="off" autocapitalize="off" spellcheck="false"
                        required[is_required] autofocus[is_focused] aria-invalid=[invalid] aria-describedby=(help);
                    @if let Some(list) = &list { datalist id=(list) { @for suggestion in &self.suggestions { option value=(suggestion) {} } } }
                }
                Kind::Number { min, max, unit } => {
                    div.quantity {
                        input id=(id) name=(name) type="text" inputmode="numeric" value=(value) autocomplete="off"
                            required[is_required] autofocus[is_focused] aria-invalid=[invalid] aria-describedby={ (id) "-unit " (help) };
                        span.hint id={ (id) "-unit" } { (unit) " (" (words::count(min)) " to " (words::count(max)) ")" }
                    }
                }
                // HTML parsers drop the first line break in a textarea.
                Kind::Multiline | Kind::Json => {
                    textarea id=(id) name=(name) rows=(value.lines().count().clamp(5, 18)) spellcheck="false" dir="auto"
                        required[is_required] autofocus[is_focused] aria-invalid=[invalid] aria-describedby=(help) { "\n" (value) }
                }
                Kind::Checkbox => {
                    input id=(id) name=(name) type="checkbox" value="true" checked[value == "true"] autofocus[is_focused] aria-invalid=[invalid] aria-describedby=(help);
                }
                Kind::Select(options) => {
                    select id=(id) name=(name) autofocus[is_focused] aria-invalid=[invalid] aria-describedby=(help) {
                        @for (choice, text) in options { option value=(choice) selected[*choice == value] { (text) } }
                        @if options.iter().all(|choice| choice.0 != value) { option selected { (value) } }
                    }
                }
                Kind::Rows { noun, types } => {
                    div.rows role="group" aria-labelledby={ (id) "-label" } aria-describedby=(help) {
                        @for (n, row) in decode_rows(value).into_iter().chain([Row::default()]).enumerate() {
                            (row_inputs(&format!("{name}.{n}"), &format!("{} {}", words::capital(noun), n + 1), types, &row, is_focused && n == 0))
                        }
                        button type="button" data-add-row hidden { "Add " (noun) }
                    }
                }
                Kind::File { bytes_max } => {
                    input id=(id) type="file" data-bytes-max=(bytes_max) autofocus[is_focused] aria-invalid=[invalid] aria-describedby=(help);
                    input type="hidden" name=(name) value=(value);
                    output.hint { @if !value.is_empty() { "The file that you chose is still attached." } }
                }
                Kind::Hidden => { input type="hidden" name=(name) value=(value); }
            }
        }
    }
}

fn row_inputs(name: &str, label: &str, types: &[&str], row: &Row, is_focused: bool) -> Html {
    html! {
        div.row {
            input type="text" name={ (name) ".name" } value=(row.name) placeholder="Name" aria-label={ (label) " name" } autocomplete="off" autocapitalize="off" spellcheck="false" autofocus[is_focused];
            @if !types.is_empty() {
                select name={ (name) ".type" } aria-label={ (label) " type" } { @for data_type in types { option selected[*data_type == row.data_type] { (data_type) } } }
            }
            textarea name={ (name) ".value" } rows="1" placeholder="Value" aria-label={ (label) " value" } spellcheck="false" dir="auto" { "\n" (row.value) }
            button type="button" data-remove-row hidden aria-label={ "Remove " (label.to_lowercase()) } { "Remove" }
        }
    }
}
