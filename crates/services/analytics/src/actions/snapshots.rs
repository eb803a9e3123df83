//! Snapshots of applications.

use levada_host::Failure;
use levada_shapes::Timestamp;

use super::call::{Call, check_creation_time};
use super::paging::paginate;
use crate::model::Snapshot;
use crate::shapes::{
    CreateApplicationSnapshotRequest, CreateApplicationSnapshotResponse,
    DeleteApplicationSnapshotRequest, DeleteApplicationSnapshotResponse,
    DescribeApplicationSnapshotRequest, DescribeApplicationSnapshotResponse, ErrorKind,
    ListApplicationSnapshotsRequest, ListApplicationSnapshotsResponse, SnapshotDetails,
};

impl Call<'_> {
    pub(super) async fn create_snapshot(
        &self,
        input: CreateApplicationSnapshotRequest,
    ) -> Result<CreateApplicationSnapshotResponse, Failure> {
        let key = self.authorize_name(&input.application_name)?;
        self.update_row(&key, |row| {
            Ok(row.create_snapshot(&input.snapshot_name, self.host.now_ms())?)
        })
        .await?;
        Ok(CreateApplicationSnapshotResponse {})
    }

    pub(super) async fn describe_snapshot(
        &self,
        input: DescribeApplicationSnapshotRequest,
    ) -> Result<DescribeApplicationSnapshotResponse, Failure> {
        let key = self.authorize_name(&input.application_name)?;
        let (row, name) = (self.find(&key).await?, input.snapshot_name);
        let Some(snapshot) = row.snapshots.iter().find(|snapshot| snapshot.name == name) else {
            let message = format!("Application {} has no snapshot {name}.", row.name);
            return Err(ErrorKind::ResourceNotFound.error(message).into());
        };
        Ok(DescribeApplicationSnapshotResponse {
            snapshot_details: details(snapshot),
        })
    }

    pub(super) async fn list_snapshots(
        &self,
        input: ListApplicationSnapshotsRequest,
    ) -> Result<ListApplicationSnapshotsResponse, Failure> {
        let key = self.authorize_name(&input.application_name)?;
        let row = self.find(&key).await?;
        let mut page: Vec<_> = row.snapshots.iter().rev().map(details).collect();
        let next_token = paginate(
            &mut page,
            |item| &item.snapshot_name,
            input.next_token,
            input.limit,
        );
        Ok(ListApplicationSnapshotsResponse {
            snapshot_summaries: Some(page),
            next_token,
        })
    }

    pub(super) async fn delete_snapshot(
        &self,
        input: DeleteApplicationSnapshotRequest,
    ) -> Result<DeleteApplicationSnapshotResponse, Failure> {
        let key = self.authorize_name(&input.application_name)?;
        let (name, created) = (input.snapshot_name, input.snapshot_creation_timestamp);
        self.update_row(&key, |row| {
            if let Some(snapshot) = row.snapshots.iter().find(|snapshot| snapshot.name == name) {
                check_creation_time("SnapshotCreationTimestamp", created, snapshot.created_ms)?;
            }
            Ok(row.delete_snapshot(&name)?)
        })
        .await?;
        Ok(DeleteApplicationSnapshotResponse {})
    }
}

fn details(snapshot: &Snapshot) -> SnapshotDetails {
    SnapshotDetails {
        snapshot_name: snapshot.name.clone(),
        snapshot_status: snapshot.status,
        application_version_id: snapshot.version,
        snapshot_creation_timestamp: Some(Timestamp::from_millis(snapshot.created_ms)),
        runtime_environment: Some(snapshot.runtime),
    }
}
