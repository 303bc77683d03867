//! The service `Controller`: it checks requests, and passes them to the store.

use tonic::{Request, Response, Status};

use super::create_volume::NewVolume;
use super::requests::{
    ContentOrigin, SIDECAR_PREFIX, VolumeSettings, WantedCapacity, missing_volume, require_volume,
    select_page,
};
use super::store::{VolumeRecord, VolumeStore};
use crate::calls::{CallReply, CallRunner, quote_input, require_field};
use crate::capability::{check_capabilities, require_capability};
use crate::ids::{SnapshotHandle, VolumeId};
use crate::spec::controller_server::Controller;
use crate::spec::controller_service_capability::{Rpc, Type, rpc};
use crate::spec::validate_volume_capabilities_response::Confirmed;
use crate::spec::{
    ControllerExpandVolumeRequest, ControllerExpandVolumeResponse,
    ControllerGetCapabilitiesRequest, ControllerGetCapabilitiesResponse,
    ControllerServiceCapability, CreateSnapshotRequest, CreateSnapshotResponse,
    CreateVolumeRequest, CreateVolumeResponse, DeleteSnapshotRequest, DeleteSnapshotResponse,
    DeleteVolumeRequest, DeleteVolumeResponse, ListSnapshotsRequest, ListSnapshotsResponse,
    ListVolumesRequest, ListVolumesResponse, ValidateVolumeCapabilitiesRequest,
    ValidateVolumeCapabilitiesResponse, Volume, list_snapshots_response, list_volumes_response,
};

const CAPABILITIES: [rpc::Type; 6] = [
    rpc::Type::CreateDeleteVolume,
    rpc::Type::ListVolumes,
    rpc::Type::CreateDeleteSnapshot,
    rpc::Type::ListSnapshots,
    rpc::Type::CloneVolume,
    rpc::Type::ExpandVolume,
];

pub(super) struct ControllerService(pub(super) CallRunner<VolumeStore>);

#[tonic::async_trait]
impl Controller for ControllerService {
    async fn controller_get_capabilities(
        &self,
        _: Request<ControllerGetCapabilitiesRequest>,
    ) -> CallReply<ControllerGetCapabilitiesResponse> {
        let capabilities = CAPABILITIES.map(|it| ControllerServiceCapability {
            r#type: Some(Type::Rpc(Rpc { r#type: it.into() })),
        });
        Ok(Response::new(ControllerGetCapabilitiesResponse {
            capabilities: capabilities.into(),
        }))
    }

    async fn create_volume(
        &self,
        request: Request<CreateVolumeRequest>,
    ) -> CallReply<CreateVolumeResponse> {
        let request = request.into_inner();
        let work = async move |store: &VolumeStore| {
            let id = VolumeId::for_name(require_field("name", &request.name)?);
            check_capabilities(&request.volume_capabilities).map_err(Status::invalid_argument)?;
            let source = request.volume_content_source;
            let new = NewVolume {
                id: id.clone(),
                capacity: WantedCapacity::parse_range(request.capacity_range.unwrap_or_default())?,
                settings: VolumeSettings::parse_parameters(&request.parameters)?,
                origin: source.map(ContentOrigin::parse_source).transpose()?,
            };
            if new.origin == Some(ContentOrigin::Volume(id.clone())) {
                return Err(missing_volume(&request.name));
            }
            let volume = Some(describe_volume(&id, store.create_volume(new).await?));
            Ok(CreateVolumeResponse { volume })
        };
        self.0.run_call("CreateVolume", work).await
    }

    async fn controller_expand_volume(
        &self,
        request: Request<ControllerExpandVolumeRequest>,
    ) -> CallReply<ControllerExpandVolumeResponse> {
        let request = request.into_inner();
        let work = async move |store: &VolumeStore| {
            let range = request
                .capacity_range
                .filter(|it| *it != Default::default());
            let range = range.ok_or_else(|| Status::invalid_argument("capacity_range is missing"));
            let capacity = WantedCapacity::parse_range(range?)?;
            if request.volume_capability.is_some() {
                require_capability(request.volume_capability.as_ref())?;
            }
            let id = require_volume(&request.volume_id)?;
            Ok(ControllerExpandVolumeResponse {
                capacity_bytes: signed_bytes(store.expand_volume(&id, capacity).await?),
                node_expansion_required: false,
            })
        };
        self.0.run_call("ControllerExpandVolume", work).await
    }

    async fn validate_volume_capabilities(
        &self,
        request: Request<ValidateVolumeCapabilitiesRequest>,
    ) -> CallReply<ValidateVolumeCapabilitiesResponse> {
        let ValidateVolumeCapabilitiesRequest {
            volume_id,
            volume_capabilities,
            parameters,
        } = request.into_inner();
        let work = async move |store: &VolumeStore| {
            if volume_capabilities.is_empty() {
                return Err(Status::invalid_argument("volume_capabilities is missing"));
            }
            let (record, _) = store.find_ready(&require_volume(&volume_id)?).await?;
            let settings = VolumeSettings::parse_parameters(&parameters).ok();
            let mut reply = ValidateVolumeCapabilitiesResponse::default();
            if let Err(problem) = check_capabilities(&volume_capabilities) {
                reply.message = problem.to_owned();
            } else if !parameters.is_empty() && settings != Some(record.settings) {
                reply.message = "the volume has other parameters".to_owned();
            } else {
                reply.confirmed = Some(Confirmed {
                    volume_capabilities,
                    parameters,
                });
            }
            Ok(reply)
        };
        self.0.run_call("ValidateVolumeCapabilities", work).await
    }

    async fn list_volumes(
        &self,
        request: Request<ListVolumesRequest>,
    ) -> CallReply<ListVolumesResponse> {
        let request = request.into_inner();
        let work = async move |store: &VolumeStore| {
            let all = store.list_ready().await?.into_iter().map(|(id, record)| {
                let volume = Some(describe_volume(&id, record));
                (id.to_string(), list_volumes_response::Entry { volume })
            });
            let (entries, next_token) =
                select_page(all.collect(), &request.starting_token, request.max_entries)?;
            Ok(ListVolumesResponse {
                entries,
                next_token,
            })
        };
        self.0.run_call("ListVolumes", work).await
    }

    async fn delete_volume(
        &self,
        request: Request<DeleteVolumeRequest>,
    ) -> CallReply<DeleteVolumeResponse> {
        let request = request.into_inner();
        let work = async move |store: &VolumeStore| {
            if let Some(id) = VolumeId::parse_id(require_field("volume_id", &request.volume_id)?) {
                store.delete_volume(&id).await?;
            }
            Ok(DeleteVolumeResponse {})
        };
        self.0.run_call("DeleteVolume", work).await
    }

    async fn create_snapshot(
        &self,
        request: Request<CreateSnapshotRequest>,
    ) -> CallReply<CreateSnapshotResponse> {
        let request = request.into_inner();
        let work = async move |store: &VolumeStore| {
            let name = require_field("name", &request.name)?;
            let mut keys = request.parameters.keys();
            if let Some(key) = keys.find(|key| !key.starts_with(SIDECAR_PREFIX)) {
                let text = format!("snapshots have no parameters; remove {}", quote_input(key));
                return Err(Status::invalid_argument(text));
            }
            let handle = SnapshotHandle::for_name(require_volume(&request.source_volume_id)?, name);
            let snapshot = Some(store.create_snapshot(&handle).await?);
            Ok(CreateSnapshotResponse { snapshot })
        };
        self.0.run_call("CreateSnapshot", work).await
    }

    async fn list_snapshots(
        &self,
        request: Request<ListSnapshotsRequest>,
    ) -> CallReply<ListSnapshotsResponse> {
        let request = request.into_inner();
        let work = async move |store: &VolumeStore| {
            let (source, wanted) = (&*request.source_volume_id, &*request.snapshot_id);
            let volumes = match (source, wanted) {
                ("", "") => store.list_ids().await?,
                ("", _) => Vec::from_iter(SnapshotHandle::parse_id(wanted).map(|it| it.volume)),
                _ => Vec::from_iter(VolumeId::parse_id(source)),
            };
            let mut all = store.list_snapshots(volumes).await?;
            all.retain(|id, _| wanted.is_empty() || id == wanted);
            let (page, next_token) =
                select_page(all, &request.starting_token, request.max_entries)?;
            let entries = page.into_iter().map(Some);
            let entries = entries.map(|snapshot| list_snapshots_response::Entry { snapshot });
            Ok(ListSnapshotsResponse {
                entries: entries.collect(),
                next_token,
            })
        };
        self.0.run_call("ListSnapshots", work).await
    }

    async fn delete_snapshot(
        &self,
        request: Request<DeleteSnapshotRequest>,
    ) -> CallReply<DeleteSnapshotResponse> {
        let request = request.into_inner();
        let work = async move |store: &VolumeStore| {
            let id = require_field("snapshot_id", &request.snapshot_id)?;
            if let Some(handle) = SnapshotHandle::parse_id(id) {
                store.delete_snapshot(&handle).await?;
            }
            Ok(DeleteSnapshotResponse {})
        };
        self.0.run_call("DeleteSnapshot", work).await
    }
}

fn describe_volume(id: &VolumeId, record: VolumeRecord) -> Volume {
    Volume {
        capacity_bytes: signed_bytes(record.capacity_bytes),
        volume_id: id.to_string(),
        content_source: record.origin.map(ContentOrigin::into_source),
    }
}

fn signed_bytes(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}
