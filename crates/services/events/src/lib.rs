//! Amazon EventBridge.
