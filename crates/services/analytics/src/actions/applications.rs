//! Creates, describes, updates and deletes applications.

use bytes::Bytes;
use levada_host::Failure;
use levada_shapes::Convert as _;

use super::call::{Call, access_denied, catalog_error, check_creation_time, check_version};
use super::paging::paginate;
use super::{code, code_access, configuration, describe, logging, tags};
use crate::code::Code;
use crate::limits::APPLICATIONS_MAX;
use crate::model::{Application, ApplicationKey};
use crate::shapes::{
    ApplicationMode, ApplicationSummary, CreateApplicationRequest, CreateApplicationResponse,
    DeleteApplicationRequest, DeleteApplicationResponse, DescribeApplicationRequest,
    DescribeApplicationResponse, ErrorKind, ListApplicationsRequest, ListApplicationsResponse,
    UpdateApplicationRequest, UpdateApplicationResponse,
};

impl Call<'_> {
    pub(super) async fn create(
        &self,
        input: CreateApplicationRequest,
    ) -> Result<CreateApplicationResponse, Failure> {
        let new_tags = tags::pairs(input.tags.unwrap_or_default());
        self.caller
            .set_request_tags(levada_host::tags::added(new_tags.clone()));
        let key = self.authorize_name(&input.application_name)?;
        self.host
            .access
            .permit_tag_on_create(self.caller, "kinesisanalytics:TagResource", &key.arn())
            .map_err(access_denied)?;
        self.authorize_pass_role(&input.service_execution_role)?;
        configuration::check_runtime(input.runtime_environment)?;
        if input.application_mode == Some(ApplicationMode::Interactive) {
            let message = "INTERACTIVE is not supported. Use STREAMING with a FLINK runtime.";
            return Err(ErrorKind::UnsupportedOperation.error(message).into());
        }
        let mut settings = input
            .application_configuration
            .unwrap_or_default()
            .convert();
        let (code, content) =
            code::parse(settings.application_code_configuration_update.take(), None)?.unzip();
        let now_ms = self.host.now_ms();
        let mut row = Application {
            name: input.application_name,
            created_ms: now_ms,
            updated_ms: now_ms,
            version: 1,
            description: input.application_description,
            runtime: input.runtime_environment,
            role_arn: input.service_execution_role,
            code,
            flink: configuration::flink_defaults(),
            logging: logging::initial_options(
                input.cloud_watch_logging_options.unwrap_or_default(),
            ),
            ..Application::default()
        };
        configuration::apply(&mut row, &settings)?;
        code_access::permit(self.host, self.caller, row.code.as_ref(), &row.role_arn).await?;
        tags::add(&mut row, &new_tags)?;
        configuration::check_size(&row)?;
        self.insert(&key, &row, content.clone()).await?;
        let sql = content.and_then(|content| str::from_utf8(&content).ok().map(str::to_owned));
        Ok(CreateApplicationResponse {
            application_detail: describe::application(self.host, &key, row, sql),
        })
    }

    async fn insert(
        &self,
        key: &ApplicationKey,
        row: &Application,
        content: Option<Bytes>,
    ) -> Result<(), Failure> {
        let exists =
            || ErrorKind::ResourceInUse.error(format!("Application {} already exists.", key.arn()));
        self.broker.catch_up_catalog().await?;
        if Application::find(self.broker, key).is_some() {
            return Err(exists().into());
        }
        if Application::list(self.broker, key.account, &key.region).len() >= APPLICATIONS_MAX {
            let message =
                format!("An account can have at most {APPLICATIONS_MAX} applications in a region.");
            return Err(ErrorKind::LimitExceeded.error(message).into());
        }
        if let Some((code, content)) = row.code.as_ref().zip(content) {
            self.host
                .quotas
                .admit_write("kinesisanalytics", self.caller, key.account, content.len())
                .await?;
            code.store(self.broker, key, content).await?;
        }
        let inserted = Application::update_row(self.broker, key, |stored| match stored {
            Some(_) => Err(exists()),
            None => Ok((Some(row.clone()), ())),
        });
        let result = inserted.await.map_err(catalog_error);
        // After a routing error the row may have been written, so its code must stay.
        if matches!(result, Err(Failure::Aws(_))) {
            self.delete_code(key, row.code.as_ref()).await;
        }
        result
    }

    /// Deletes unreferenced code. A failure only wastes space.
    async fn delete_code(&self, key: &ApplicationKey, code: Option<&Code>) {
        if let Some(code) = code
            && let Err(error) = code.delete(self.broker, key).await
        {
            tracing::warn!(application = %key, %error, "failed to delete unused code");
        }
    }

    pub(super) async fn describe(
        &self,
        input: DescribeApplicationRequest,
    ) -> Result<DescribeApplicationResponse, Failure> {
        let key = self.authorize_name(&input.application_name)?;
        let row = self.find(&key).await?;
        let sql = row.inline_sql(self.broker, &key).await?;
        Ok(DescribeApplicationResponse {
            application_detail: describe::application(self.host, &key, row, sql),
        })
    }

    pub(super) async fn list(
        &self,
        input: ListApplicationsRequest,
    ) -> Result<ListApplicationsResponse, Failure> {
        self.authorize(None)?;
        self.broker.catch_up_catalog().await?;
        let mut rows = Application::list(self.broker, self.caller.account, &self.caller.region);
        // Compare by sort order, because the application in the token may have been deleted.
        rows.retain(|row| Some(&row.name) > input.next_token.as_ref());
        let next_token = paginate(&mut rows, |row| &row.name, None, input.limit);
        let summaries = rows.into_iter().map(|row| ApplicationSummary {
            application_arn: self.key(&row.name).arn(),
            application_name: row.name,
            application_status: row.status.into(),
            application_version_id: row.version,
            runtime_environment: row.runtime,
            application_mode: Some(ApplicationMode::Streaming),
        });
        Ok(ListApplicationsResponse {
            application_summaries: summaries.collect(),
            next_token,
        })
    }

    pub(super) async fn update(
        &self,
        input: UpdateApplicationRequest,
    ) -> Result<UpdateApplicationResponse, Failure> {
        let key = self.authorize_name(&input.application_name)?;
        let role = input.service_execution_role_update.as_deref();
        role.map_or(Ok(()), |role| self.authorize_pass_role(role))?;
        let runtime = input.runtime_environment_update;
        runtime.map_or(Ok(()), configuration::check_runtime)?;
        let check = |row: &Application| {
            check_version(
                row,
                input.current_application_version_id,
                input.conditional_token.as_deref(),
            )
        };
        let previous = self.find(&key).await?;
        check(&previous)?;

        let mut settings = input.application_configuration_update.unwrap_or_default();
        let code_update = settings.application_code_configuration_update.take();
        let (new_code, content) = code::parse(code_update, previous.code.as_ref())?.unzip();
        let code = new_code.as_ref().or(previous.code.as_ref());
        let role = role.unwrap_or(&previous.role_arn);
        code_access::permit(self.host, self.caller, code, role).await?;
        if let Some((code, content)) = new_code.as_ref().zip(content) {
            self.host
                .quotas
                .admit_write("kinesisanalytics", self.caller, key.account, content.len())
                .await?;
            code.store(self.broker, &key, content).await?;
        }

        let run = input.run_configuration_update.unwrap_or_default();
        let restore = run.application_restore_configuration.as_ref();
        let changed = self
            .update_row(&key, |row| {
                if row.created_ms != previous.created_ms {
                    let message = "The application was recreated. Describe it again, and retry.";
                    return Err(ErrorKind::ConcurrentModification.error(message));
                }
                check(row)?;
                configuration::apply(row, &settings)?;
                configuration::apply_restore(
                    &mut row.restore,
                    restore,
                    run.flink_run_configuration.as_ref(),
                )?;
                for update in input.cloud_watch_logging_option_updates.iter().flatten() {
                    logging::update(row, update)?;
                }
                configuration::check_size(row)?;
                let operation_id = row.update(self.host.now_ms())?;
                row.code = code.cloned();
                row.role_arn = role.to_owned();
                row.runtime = runtime.unwrap_or(row.runtime);
                if let Some(stop) = &mut row.stop {
                    stop.resumes = restore.is_none();
                }
                Ok(operation_id)
            })
            .await;
        let unused = match changed {
            Ok(_) => new_code.and(previous.code),
            // The write's outcome is unknown, so retain both the old and the new code.
            Err(Failure::Route(_)) => None,
            Err(_) => new_code,
        };
        self.delete_code(&key, unused.as_ref()).await;
        let (row, operation_id) = changed?;
        let sql = row.inline_sql(self.broker, &key).await?;
        Ok(UpdateApplicationResponse {
            application_detail: describe::application(self.host, &key, row, sql),
            operation_id: Some(operation_id),
        })
    }

    pub(super) async fn delete(
        &self,
        input: DeleteApplicationRequest,
    ) -> Result<DeleteApplicationResponse, Failure> {
        let key = self.authorize_name(&input.application_name)?;
        self.update_row(&key, |row| {
            check_creation_time("CreateTimestamp", input.create_timestamp, row.created_ms)?;
            Ok(row.delete()?)
        })
        .await?;
        Ok(DeleteApplicationResponse {})
    }
}
