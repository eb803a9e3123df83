//! Routes API requests to their handlers.

mod call;
mod groups;
mod schedules;

use levada_host::{Context, Failure};

use self::call::Call;
use crate::shapes::{Request, Response};

pub(crate) async fn execute(cx: Context<'_>, request: Request) -> Result<Response, Failure> {
    let call = Call {
        host: cx.host,
        broker: cx.host.broker(),
        caller: cx.caller,
        action: request.action(),
    };
    call.broker.catch_up_catalog().await?;
    Ok(match request {
        Request::CreateSchedule(input) => {
            Response::CreateSchedule(schedules::put(call, input).await?)
        }
        Request::UpdateSchedule(input) => {
            Response::UpdateSchedule(schedules::put(call, input).await?)
        }
        Request::GetSchedule(input) => Response::GetSchedule(schedules::get(call, input).await?),
        Request::DeleteSchedule(input) => {
            Response::DeleteSchedule(schedules::delete(call, input).await?)
        }
        Request::ListSchedules(input) => {
            Response::ListSchedules(schedules::list(call, input).await?)
        }
        Request::CreateScheduleGroup(input) => {
            Response::CreateScheduleGroup(groups::create(call, input).await?)
        }
        Request::GetScheduleGroup(input) => Response::GetScheduleGroup(groups::get(call, input)?),
        Request::DeleteScheduleGroup(input) => {
            Response::DeleteScheduleGroup(groups::delete(call, input).await?)
        }
        Request::ListScheduleGroups(input) => {
            Response::ListScheduleGroups(groups::list(call, input)?)
        }
        Request::ListTagsForResource(input) => {
            Response::ListTagsForResource(groups::list_tags(call, input)?)
        }
        Request::TagResource(input) => Response::TagResource(groups::tag(call, input).await?),
        Request::UntagResource(input) => Response::UntagResource(groups::untag(call, input).await?),
    })
}
