//! The form layer: declares fields, parses and validates input, and places API errors beside their fields.
//!
//! A form is one function, which runs both to display the form and to submit it. It declares each field and receives the
//! field's typed value. [`Form::submit`] then returns early unless the request is a valid submission, so the API calls
//! after it never run for a GET request. After any error, the form is rendered again with the user's input.
//!
//! An edit form carries the values that it was opened with. Only modified fields are saved, so the form does not revert
//! a concurrent change to another field.

mod field;
mod render;

use maud::Html;

pub(crate) use self::field::{Field, Kind, Row, decode_rows, encode_rows};
use crate::api::Attributes;
use crate::documents::PageError;
use crate::indent::indented;
use crate::notice::Notice;
use crate::request::Parameters;
use crate::view::View;

/// The maximum number of rows in a field. Lambda's 4 KB of environment variables hold fewer.
const ROWS_MAX: usize = 1_000;

pub(crate) type FormResult = Result<Outcome, Stop>;

/// The result of a successful submission.
pub(crate) enum Outcome {
    Redirect(String),
    /// Shows a result above the form, which can be submitted again.
    Repeatable(Html),
    /// Shows a result instead of the form.
    Final(Html),
}

/// The reason why a form's function returned early.
pub(crate) enum Stop {
    /// The form was not submitted, or a field is invalid.
    Display,
    Failed(PageError),
}

impl From<PageError> for Stop {
    fn from(error: PageError) -> Self {
        Self::Failed(error)
    }
}

/// A declared field and its state.
struct Control {
    field: Field,
    value: String,
    original: String,
    error: Option<String>,
    suggestions: Vec<String>,
    /// Whether the field's condition holds.
    is_active: bool,
    is_advanced: bool,
    is_saved: bool,
}

/// A form that is being displayed or submitted.
pub(crate) struct Form<'a> {
    pub(crate) view: &'a View<'a>,
    input: Option<&'a Parameters>,
    /// The stored values, if this is an edit form.
    stored: Option<Attributes>,
    controls: Vec<Control>,
    title: String,
    description: String,
    button: String,
    /// The target of the Cancel link.
    back: String,
    is_destructive: bool,
    is_advanced: bool,
}

impl<'a> Form<'a> {
    pub(crate) fn new(view: &'a View<'a>, input: Option<&'a Parameters>, back: String) -> Self {
        Self {
            view,
            input,
            back,
            stored: None,
            controls: Vec::new(),
            title: String::new(),
            description: String::new(),
            button: String::new(),
            is_destructive: false,
            is_advanced: false,
        }
    }

    /// Sets the heading, which is also the button's label unless this is an edit form.
    pub(crate) fn title(&mut self, title: &str, description: &str) {
        (self.title, self.button, self.description) =
            (title.to_owned(), title.to_owned(), description.to_owned());
    }

    /// Sets the heading of a form that deletes or revokes something.
    pub(crate) fn destructive(&mut self, title: &str, description: &str) {
        self.title(title, description);
        self.is_destructive = true;
    }

    /// Makes this an edit form. `stored` is awaited only when the form is first displayed.
    pub(crate) async fn edit(
        &mut self,
        title: &str,
        stored: impl Future<Output = Result<Attributes, PageError>>,
    ) -> Result<(), PageError> {
        self.stored = Some(if self.input.is_some() {
            Attributes::new()
        } else {
            stored.await?
        });
        (self.title, self.button) = (title.to_owned(), "Save changes".to_owned());
        Ok(())
    }

    /// Puts the following fields in a collapsed section.
    pub(crate) fn advanced(&mut self) {
        self.is_advanced = true;
    }

    /// Declares a field. Returns its value, or `None` if the field is empty or its condition does not hold.
    pub(crate) fn optional(&mut self, field: Field) -> Option<String> {
        let original = self.original_of(&field);
        let is_active = field.condition.is_none_or(|(select, values)| {
            self.control(select)
                .is_some_and(|select| values.iter().any(|value| *value == select.value))
        });
        let (value, error) = match self.input.map(|input| read(input, &field)) {
            None => (original.clone(), None),
            Some((value, error)) => {
                // A stored value can be outside the range that the form offers.
                let is_stored = self.stored.is_some() && value == original;
                let error = error.or_else(|| field.validate(&value));
                (value, error.filter(|_| is_active && !is_stored))
            }
        };
        let result = (is_active && !value.is_empty()).then(|| value.clone());
        self.controls.push(Control {
            field,
            value,
            original,
            error,
            is_active,
            suggestions: Vec::new(),
            is_advanced: self.is_advanced,
            is_saved: false,
        });
        result
    }

    fn original_of(&self, field: &Field) -> String {
        match (&self.stored, self.input) {
            (None, _) => field.initial.to_owned(),
            (Some(_), Some(input)) => text_of(input, &format!("original.{}", field.name)),
            (Some(stored), None) => match stored.get(field.name) {
                Some(value) if field.kind == Kind::Json => {
                    indented(value).unwrap_or_else(|| value.clone())
                }
                Some(value) if field.kind == Kind::Text => value.trim().replace(['\r', '\n'], " "),
                Some(value) => value.clone(),
                None => field.initial.to_owned(),
            },
        }
    }

    pub(crate) fn text(&mut self, field: Field) -> String {
        self.optional(field).unwrap_or_default()
    }

    pub(crate) fn number(&mut self, field: Field) -> Option<u64> {
        self.optional(field)?.parse().ok()
    }

    pub(crate) fn rows(&mut self, field: Field) -> Vec<Row> {
        decode_rows(&self.text(field))
    }

    /// Declares fields that edit AWS attributes, and returns the modified attributes.
    pub(crate) fn attributes(&mut self, fields: &[Field]) -> Attributes {
        let mut modified = Attributes::new();
        for field in fields {
            let value = self.text(*field);
            if self.is_modified(field.name) {
                modified.insert(field.name.to_owned(), value);
            }
        }
        modified
    }

    /// Declares a field in which the user must type the name of the resource.
    pub(crate) fn confirm_name(&mut self, name: &str) {
        if self.text(Field::text("name", "Type the name to confirm").required()) != name {
            self.reject(
                "name",
                format!("Nothing was changed. Type {name} to confirm."),
            );
        }
    }

    /// Offers completions for the last declared field.
    pub(crate) fn suggest(&mut self, suggestions: Vec<String>) {
        if let Some(control) = self.controls.last_mut() {
            control.suggestions = suggestions;
        }
    }

    fn control(&self, name: &str) -> Option<&Control> {
        self.controls
            .iter()
            .find(|control| control.field.name == name)
    }

    fn control_mut(&mut self, name: &str) -> Option<&mut Control> {
        self.controls
            .iter_mut()
            .find(|control| control.field.name == name)
    }

    pub(crate) fn is_modified(&self, name: &str) -> bool {
        self.control(name)
            .is_some_and(|control| control.is_active && control.value != control.original)
    }

    /// The value that a field had when the form was opened.
    pub(crate) fn original(&self, name: &str) -> &str {
        self.control(name).map_or("", |control| &control.original)
    }

    /// Records that a field was saved by its own API call. If a later call fails, the form reports the partial result.
    pub(crate) fn mark_saved(&mut self, name: &str) {
        if let Some(control) = self.control_mut(name) {
            control.original.clone_from(&control.value);
            control.is_saved = true;
        }
    }

    /// Marks a field of a submitted form as invalid.
    pub(crate) fn reject(&mut self, name: &str, error: impl Into<String>) -> Stop {
        if self.input.is_some()
            && let Some(control) = self.control_mut(name)
        {
            control.error = Some(error.into());
        }
        Stop::Display
    }

    /// Succeeds only if the form was submitted and all fields are valid.
    pub(crate) fn submit(&self) -> Result<(), Stop> {
        let is_valid = self.controls.iter().all(|control| control.error.is_none());
        if self.input.is_some() && is_valid {
            Ok(())
        } else {
            Err(Stop::Display)
        }
    }

    /// Redirects to a page, which shows the notice.
    pub(crate) fn redirect(&self, path: &[&str], notice: Notice) -> FormResult {
        self.redirect_with(path, &[], notice)
    }

    pub(crate) fn redirect_with(
        &self,
        path: &[&str],
        query: &[(&str, &str)],
        notice: Notice,
    ) -> FormResult {
        let mut query = query.to_vec();
        query.push(("notice", notice.key));
        Ok(Outcome::Redirect(self.view.link(path, &query)))
    }

    /// Whether the form's function ran far enough for the form to be rendered.
    pub(crate) fn is_declared(&self) -> bool {
        !self.title.is_empty()
    }

    /// The field that caused an API error. AWS's errors identify a parameter only in their message.
    fn field_of(&self, error: &PageError) -> Option<&'static str> {
        if self.is_destructive || !matches!(error.status, 400 | 404 | 409 | 413) {
            return None;
        }
        let message = field::normalize(&error.why);
        let fields = self
            .controls
            .iter()
            .filter(|control| control.is_active && control.field.kind != Kind::Hidden)
            .map(|control| &control.field);
        let best = fields
            .clone()
            .filter_map(|field| Some((field.match_length(&message)?, field.name)))
            .max();
        let primary = fields
            .clone()
            .find(|field| field.is_primary && error.status != 404);
        best.map(|(_, name)| name)
            .or(primary.map(|field| field.name))
    }
}

/// Browsers submit every line break as CRLF.
fn text_of(input: &Parameters, name: &str) -> String {
    input.get(name).unwrap_or_default().replace("\r\n", "\n")
}

/// Returns a field's submitted value, and an error if the value was truncated.
fn read(input: &Parameters, field: &Field) -> (String, Option<String>) {
    let text = text_of(input, field.name);
    let value = match field.kind {
        Kind::Multiline => text,
        Kind::Number { .. } => field::without_separators(text.trim()),
        Kind::Checkbox => (text == "true").to_string(),
        Kind::Rows { .. } => return read_rows(input, field.name),
        _ => text.trim().to_owned(),
    };
    (value, None)
}

fn read_rows(input: &Parameters, field: &str) -> (String, Option<String>) {
    let rows = (0..=ROWS_MAX)
        .take_while(|n| input.contains(&format!("{field}.{n}.name")))
        .map(|n| Row {
            name: text_of(input, &format!("{field}.{n}.name"))
                .trim()
                .to_owned(),
            data_type: text_of(input, &format!("{field}.{n}.type")),
            value: text_of(input, &format!("{field}.{n}.value")),
        });
    let mut rows: Vec<Row> = rows.collect();
    let error = (rows.len() > ROWS_MAX).then(|| format!("Enter at most {ROWS_MAX} rows."));
    rows.retain(|row| !row.name.is_empty() || !row.value.is_empty());
    (encode_rows(&rows), error)
}
