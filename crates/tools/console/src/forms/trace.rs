//! Sets the sampling rate of message tracing.

use levada_admin_model::trace::{Sampling, parse_percent};
use serde_json::json;

use crate::form::{Field, Form, FormResult};
use crate::notice::Notice;

pub(super) async fn sample(form: &mut Form<'_>) -> FormResult {
    form.title(
        "Set sampling rate",
        "It applies to messages that are sent from now on.",
    );
    let percent = form.text(
        Field::text("percent", "Percentage of messages")
            .required()
            .initial("100")
            .hint("0 turns tracing off."),
    );
    let resource = form.optional(
        Field::text("resource", "Resource ARN").hint("Leave it empty for the whole account."),
    );
    form.submit()?;
    let percent = parse_percent(&percent)
        .map_err(|expected| form.reject("percent", format!("Enter {expected}.")))?;
    form.view
        .fetch_slow::<Sampling>(
            "trace/set",
            json!({ "resource": resource, "percent": percent }),
        )
        .await?;
    form.redirect(&["traces"], Notice::SAVED)
}
