//! The actions that a queue policy can grant to other accounts.

use super::Action;

impl Action {
    /// Returns the action that a policy must allow to grant this one to another account. A batch action maps to its
    /// single action. `None` means that only the owner's account may call it, regardless of the policy. Sources:
    /// `AddPermission`, "Limitations of Amazon SQS custom policies".
    pub const fn permission(self) -> Option<Self> {
        match self {
            Self::SendMessage | Self::SendMessageBatch => Some(Self::SendMessage),
            Self::DeleteMessage | Self::DeleteMessageBatch => Some(Self::DeleteMessage),
            Self::ChangeMessageVisibility | Self::ChangeMessageVisibilityBatch => {
                Some(Self::ChangeMessageVisibility)
            }
            Self::ReceiveMessage
            | Self::GetQueueAttributes
            | Self::GetQueueUrl
            | Self::ListDeadLetterSourceQueues
            | Self::PurgeQueue => Some(self),
            Self::AddPermission
            | Self::CancelMessageMoveTask
            | Self::CreateQueue
            | Self::DeleteQueue
            | Self::ListMessageMoveTasks
            | Self::ListQueueTags
            | Self::ListQueues
            | Self::RemovePermission
            | Self::SetQueueAttributes
            | Self::StartMessageMoveTask
            | Self::TagQueue
            | Self::UntagQueue => None,
        }
    }
}
