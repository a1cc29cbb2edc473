/** Generated from proto/ by scripts/proto.mjs: do not edit. The .proto sources by import path, without comments. */
export const PROTOS: Readonly<Record<string, string>> = {
  'grpc/health/v1/health.proto': `
syntax = "proto3";
package grpc.health.v1;
option csharp_namespace = "Grpc.Health.V1";
option go_package = "google.golang.org/grpc/health/grpc_health_v1";
option java_multiple_files = true;
option java_outer_classname = "HealthProto";
option java_package = "io.grpc.health.v1";
message HealthListRequest {}
message HealthListResponse {
  map<string, HealthCheckResponse> statuses = 1;
}
message HealthCheckRequest {
  string service = 1;
}
message HealthCheckResponse {
  enum ServingStatus {
    UNKNOWN = 0;
    SERVING = 1;
    NOT_SERVING = 2;
    SERVICE_UNKNOWN = 3;
  }
  ServingStatus status = 1;
}
service Health {
  rpc Check(HealthCheckRequest) returns (HealthCheckResponse);
  rpc Watch(HealthCheckRequest) returns (stream HealthCheckResponse);
  rpc List(HealthListRequest) returns (HealthListResponse);
}
`,
  'grpc/reflection/v1/reflection.proto': `
syntax = "proto3";
package grpc.reflection.v1;
service ServerReflection {
  rpc ServerReflectionInfo(stream ServerReflectionRequest) returns (stream ServerReflectionResponse);
}
message ServerReflectionRequest {
  string host = 1;
  oneof message_request {
    string file_by_filename = 3;
    string file_containing_symbol = 4;
    ExtensionRequest file_containing_extension = 5;
    string all_extension_numbers_of_type = 6;
    string list_services = 7;
  }
}
message ExtensionRequest {
  string containing_type = 1;
  int32 extension_number = 2;
}
message ServerReflectionResponse {
  string valid_host = 1;
  ServerReflectionRequest original_request = 2;
  oneof message_response {
    FileDescriptorResponse file_descriptor_response = 4;
    ExtensionNumberResponse all_extension_numbers_response = 5;
    ListServiceResponse list_services_response = 6;
    ErrorResponse error_response = 7;
  }
}
message FileDescriptorResponse {
  repeated bytes file_descriptor_proto = 1;
}
message ExtensionNumberResponse {
  string base_type_name = 1;
  repeated int32 extension_number = 2;
}
message ListServiceResponse {
  repeated ServiceResponse service = 1;
}
message ServiceResponse {
  string name = 1;
}
message ErrorResponse {
  int32 error_code = 1;
  string error_message = 2;
}
`,
  'rollcall/peer/v1/peer.proto': `
syntax = "proto3";
package rollcall.peer.v1;
service Peer {
  rpc FetchCheckpoint(FetchCheckpointRequest) returns (stream CheckpointChunk);
  rpc Bootstrap(BootstrapRequest) returns (BootstrapResponse);
  rpc Join(JoinRequest) returns (JoinResponse);
  rpc Forward(ForwardRequest) returns (ForwardResponse);
}
message FetchCheckpointRequest {
  string cluster_id = 1;
  string member_id = 2;
  uint64 index = 3;
  uint64 term = 4;
  bytes after_key = 5;
  uint32 generation = 6;
  string nonce = 7;
}
message CheckpointChunk {
  bytes meta = 1;
  bytes rows = 2;
  bool done = 3;
}
message InitialMember {
  string name = 1;
  string id = 2;
  string peer_address = 3;
  uint32 max_supported_version = 4;
}
message BootstrapRequest {
  string name = 1;
  string member_id = 2;
  string cluster_id = 3;
  repeated InitialMember initial_members = 4;
  uint32 protocol_version = 5;
  uint32 generation = 6;
  string nonce = 7;
  string cluster_name = 8;
  uint32 version = 9;
}
message BootstrapResponse {
  string name = 1;
  string member_id = 2;
  string cluster_id = 3;
  repeated InitialMember initial_members = 4;
  uint32 protocol_version = 5;
  uint32 generation = 6;
  string nonce = 7;
  string cluster_name = 8;
  bool empty = 9;
  uint32 version = 10;
}
message JoinRequest {
  string name = 1;
  string member_id = 2;
  string peer_address = 3;
  string cluster_id = 4;
  uint32 generation = 5;
  string nonce = 6;
}
message JoinResponse {
  string code = 1;
  string text = 2;
  bool settled = 3;
}
message ForwardRequest {
  string cluster_id = 1;
  uint32 generation = 2;
  string nonce = 3;
  bytes request = 4;
  string client = 5;
  repeated string identities = 6;
  string namespace = 7;
}
message ForwardResponse {
  bytes response = 1;
}
`,
  'rollcall/v1/access.proto': `
syntax = "proto3";
package rollcall.v1;
service Access {
  rpc Rules(RulesRequest) returns (RulesResponse);
  rpc SetRule(SetRuleRequest) returns (SetRuleResponse);
  rpc RemoveRule(RemoveRuleRequest) returns (RemoveRuleResponse);
  rpc Preview(PreviewRequest) returns (PreviewResponse);
  rpc Explain(ExplainRequest) returns (ExplainResponse);
}
message AccessRule {
  string kind = 1;
  string name = 2;
  string mode = 3;
  repeated string grants = 4;
  repeated string roles = 5;
  string hash = 6;
  uint64 expires_at = 7;
  string issuer = 8;
  string audience = 9;
  string keys = 10;
  uint64 previous_expires_at = 11;
  uint64 ttl_ms = 12;
}
message RulesRequest {}
message RulesResponse {
  repeated AccessRule rules = 1;
  uint64 revision = 2;
}
message SetRuleRequest {
  AccessRule rule = 1;
  string actor = 2;
  string reason = 3;
  bool allow_deregistrations = 4;
  bool allow_unauthenticated_peers = 5;
}
message SetRuleResponse {
  uint64 revision = 1;
}
message RemoveRuleRequest {
  string kind = 1;
  string name = 2;
  string actor = 3;
  string reason = 4;
  bool allow_deregistrations = 5;
}
message RemoveRuleResponse {
  uint64 revision = 1;
}
message PreviewRequest {
  AccessRule rule = 1;
  bool removed = 2;
}
message PreviewResponse {
  repeated ServiceLoss losses = 1;
}
message ServiceLoss {
  string service = 1;
  uint32 instances = 2;
  uint32 leaving = 3;
}
message ExplainRequest {
  repeated string identities = 1;
  string verb = 2;
  string path = 3;
}
message ExplainResponse {
  bool allowed = 1;
  string reason = 2;
  string mode = 3;
  repeated string identities = 4;
}
`,
  'rollcall/v1/calls.proto': `
syntax = "proto3";
package rollcall.v1;
message CallTimes {
  uint64 failures = 1;
  uint64 sum_us = 2;
  uint64 max_us = 3;
  repeated uint32 steps = 4;
  uint64 client_errors = 5;
}
message InstanceCalls {
  string id = 1;
  CallTimes times = 2;
  bool is_new = 3;
}
message ServiceCalls {
  string service = 1;
  repeated InstanceCalls instances = 2;
  string split = 3;
}
message CallReport {
  repeated ServiceCalls services = 1;
}
message CallsRequest {
  string service = 1;
  uint32 minutes = 2;
  bool local_only = 3;
}
message CallsRow {
  string name = 1;
  uint64 time = 2;
  uint64 requests = 3;
  uint64 failures = 4;
  double median_ms = 5;
  double p99_ms = 6;
  double max_ms = 7;
  uint32 callers = 8;
  CallTimes times = 9;
}
message SplitCalls {
  uint32 identity_hash = 1;
  CallTimes old_version = 2;
  CallTimes new_version = 3;
}
message CallsResponse {
  repeated CallsRow services = 1;
  repeated CallsRow instances = 2;
  repeated CallsRow minutes = 3;
  repeated string unreachable_members = 4;
  string split = 5;
  repeated SplitCalls reports = 6;
  uint64 denied_reports = 7;
}
`,
  'rollcall/v1/catalog.proto': `
syntax = "proto3";
package rollcall.v1;
import "rollcall/v1/tree.proto";
service Catalog {
  rpc Services(ServicesRequest) returns (ServicesResponse);
  rpc Instances(InstancesRequest) returns (InstancesResponse);
  rpc Subscribe(SubscribeRequest) returns (stream SubscribeResponse);
  rpc Register(RegisterRequest) returns (RegisterResponse);
  rpc PreviewRegister(RegisterRequest) returns (PreviewRegisterResponse);
  rpc Deregister(DeregisterRequest) returns (DeregisterResponse);
  rpc GetService(GetServiceRequest) returns (GetServiceResponse);
  rpc SetService(SetServiceRequest) returns (SetServiceResponse);
  rpc SetOverride(SetOverrideRequest) returns (SetOverrideResponse);
  rpc DeleteOverride(DeleteOverrideRequest) returns (DeleteOverrideResponse);
  rpc Overrides(OverridesRequest) returns (OverridesResponse);
  rpc Suspects(SuspectsRequest) returns (SuspectsResponse);
  rpc DropSuspects(DropSuspectsRequest) returns (DropSuspectsResponse);
  rpc Departures(DeparturesRequest) returns (DeparturesResponse);
  rpc RegisterStream(RegisterStreamRequest) returns (stream RegisterStreamResponse);
  rpc SetState(SetStateRequest) returns (SetStateResponse);
  rpc ReportCheck(ReportCheckRequest) returns (ReportCheckResponse);
  rpc RegisterTtl(RegisterTtlRequest) returns (RegisterTtlResponse);
  rpc DeregisterTtl(DeregisterTtlRequest) returns (DeregisterTtlResponse);
}
enum InstanceState {
  INSTANCE_STATE_UNSPECIFIED = 0;
  STARTING = 1;
  UP = 2;
  DRAINING = 3;
  DOWN = 4;
}
message Instance {
  string service = 1;
  string id = 2;
  string address = 3;
  uint32 port = 4;
  string protocol = 5;
  string url = 6;
  uint32 weight = 7;
  string zone = 8;
  map<string, string> tags = 9;
  InstanceState state = 10;
  uint64 sequence = 11;
  uint64 revision = 12;
  uint64 create_revision = 13;
  uint64 incarnation = 14;
  map<string, uint32> ports = 15;
  string base_path = 16;
  bool overridden = 17;
  uint32 ordinal = 18;
  uint64 registered_at = 19;
  Override override = 20;
  bool suspect = 21;
  repeated HealthCheck checks = 22;
  repeated Maintenance maintenance = 23;
}
message CheckReport {
  string id = 1;
  string kind = 2;
  string status = 3;
  string output = 4;
}
message ServiceSettings {
  string policy = 1;
  uint32 minimum_healthy = 2;
  map<string, string> fields = 3;
  uint32 version = 4;
  uint64 revision = 5;
}
message GetServiceRequest {
  string service = 1;
  Consistency consistency = 2;
  uint64 min_revision = 3;
}
message GetServiceResponse {
  string service = 1;
  bool exists = 2;
  ServiceSettings settings = 3;
  uint32 instances = 4;
  uint32 subscribers = 5;
  uint64 revision = 6;
}
message SetServiceRequest {
  string service = 1;
  ServiceSettings settings = 2;
  oneof version_set {
    uint32 version = 3;
  }
  string actor = 4;
  string reason = 5;
}
message SetServiceResponse {
  ServiceSettings settings = 1;
  uint64 revision = 2;
}
message SetOverrideRequest {
  string service = 1;
  string id = 2;
  string action = 3;
  string actor = 4;
  string reason = 5;
  uint64 until = 6;
}
message SetOverrideResponse {
  uint64 revision = 1;
}
message DeleteOverrideRequest {
  string service = 1;
  string id = 2;
  string actor = 3;
  string reason = 4;
}
message DeleteOverrideResponse {
  uint64 revision = 1;
}
message OverridesRequest {
  string service = 1;
  Consistency consistency = 2;
  uint64 min_revision = 3;
  uint32 limit = 4;
  string after = 5;
}
message OverrideOf {
  string service = 1;
  string id = 2;
  Override override = 3;
}
message OverridesResponse {
  repeated OverrideOf overrides = 1;
  uint64 revision = 2;
  string next_after = 3;
}
message DeparturesRequest {
  string service = 1;
  string id = 2;
  Consistency consistency = 3;
  uint64 min_revision = 4;
}
message Departure {
  string service = 1;
  string id = 2;
  uint64 revision = 3;
  uint64 time = 4;
  string reason = 5;
  string address = 6;
  uint32 port = 7;
  uint64 sequence = 8;
  uint64 create_revision = 9;
  uint64 incarnation = 10;
  uint64 session = 11;
  uint32 session_timeout_ms = 12;
  uint32 grace_ms = 13;
  string member = 14;
  string actor = 15;
  string actor_reason = 16;
}
message DeparturesResponse {
  repeated Departure departures = 1;
  uint64 revision = 2;
}
message ServicesRequest {
  Consistency consistency = 1;
  uint64 min_revision = 2;
  uint32 limit = 3;
  string after = 4;
}
message ServiceSummary {
  string service = 1;
  uint32 instances = 2;
  uint32 expected = 3;
  uint32 up = 4;
  uint32 starting = 5;
  uint32 draining = 6;
  uint32 down = 7;
  uint32 suspect = 8;
  uint32 missing = 9;
  uint64 since = 10;
  string health = 11;
  string reason = 12;
  uint32 lost = 13;
  double failed_share = 14;
}
message ServicesResponse {
  repeated ServiceSummary services = 1;
  uint64 revision = 2;
  string next_after = 3;
}
message InstanceFilter {
  map<string, string> tags = 1;
  string zone = 2;
  repeated InstanceState states = 3;
}
message InstancesRequest {
  string service = 1;
  Consistency consistency = 2;
  uint64 min_revision = 3;
  InstanceFilter filter = 4;
  uint32 limit = 5;
  string after = 6;
  bool applies_splits = 7;
}
message InstancesResponse {
  repeated Instance instances = 1;
  uint64 revision = 2;
  string next_after = 3;
}
message SubscribeRequest {
  string service = 1;
  InstanceFilter filter = 2;
  uint64 after_revision = 3;
  bool applies_splits = 4;
}
message SubscribeResponse {
  oneof kind {
    InstanceSnapshot snapshot = 1;
    InstanceChanges changes = 2;
    uint64 bookmark = 3;
    Stale stale = 4;
    uint64 live = 5;
    ServiceSettings settings = 6;
  }
  string cluster_epoch = 15;
}
message InstanceSnapshot {
  repeated Instance instances = 1;
  uint64 revision = 2;
  bool resync = 3;
  bool more = 4;
  bool epoch_changed = 5;
}
enum ChangeType {
  JOIN = 0;
  CHANGE = 1;
  LEAVE = 2;
}
message InstanceChange {
  ChangeType type = 1;
  Instance instance = 2;
  string reason = 3;
}
message InstanceChanges {
  uint64 revision = 1;
  repeated InstanceChange changes = 2;
  bool more = 3;
  bool coalesced = 4;
}
message RegisterRequest {
  string service = 1;
  string id = 2;
  string address = 3;
  uint32 port = 4;
  string protocol = 5;
  oneof weight_set {
    uint32 weight = 6;
  }
  string zone = 7;
  map<string, string> tags = 8;
  InstanceState state = 9;
  map<string, uint32> ports = 10;
  string base_path = 11;
  bool takeover = 12;
  bool static = 13;
  uint64 session = 14;
  bytes secret = 15;
  uint64 registered_at = 16;
  repeated CheckReport checks = 17;
  ProtocolData protocol_data = 40;
}
message RegisterResponse {
  Instance instance = 1;
  uint64 revision = 2;
  bool took_over = 3;
}
message PreviewRegisterResponse {
  bool takes_over = 1;
  Override override = 2;
  uint64 revision = 3;
}
message UpdateInstanceRequest {
  RegisterRequest instance = 1;
  uint64 incarnation = 2;
}
message DeregisterRequest {
  string service = 1;
  string id = 2;
  uint64 incarnation = 3;
  string actor = 4;
  string reason = 5;
}
message DeregisterResponse {
  uint64 revision = 1;
}
message SuspectsRequest {
  string service = 1;
  Consistency consistency = 2;
  uint64 min_revision = 3;
  uint32 limit = 4;
  string after = 5;
}
message Suspect {
  Instance instance = 1;
  string source = 2;
  bool served = 3;
  uint64 timed_out_at = 4;
  uint32 timeout_ms = 5;
  uint64 expires_at = 6;
}
message SuspectsResponse {
  repeated Suspect suspects = 1;
  uint64 revision = 2;
  string next_after = 3;
}
message DropSuspectsRequest {
  string service = 1;
  string actor = 2;
  string reason = 3;
}
message DropSuspectsResponse {
  uint64 revision = 1;
  uint32 instances = 2;
}
message RegisterStreamRequest {
  string service = 1;
  string id = 2;
  string address = 3;
  uint32 port = 4;
  string protocol = 5;
  oneof weight_set {
    uint32 weight = 6;
  }
  string zone = 7;
  map<string, string> tags = 8;
  InstanceState state = 9;
  map<string, uint32> ports = 10;
  string base_path = 11;
  bool takeover = 12;
  uint32 session_timeout_ms = 13;
  oneof grace_ms_set {
    uint32 grace_ms = 14;
  }
  string label = 15;
  repeated CheckReport checks = 16;
}
enum RegistrationStatus {
  REGISTRATION_STATUS_UNSPECIFIED = 0;
  REGISTERED = 1;
  REPLACED = 2;
}
message RegisterStreamResponse {
  Instance instance = 1;
  InstanceState state = 2;
  uint64 revision = 3;
  RegistrationStatus status = 4;
  string cluster_epoch = 15;
}
message SetStateRequest {
  string service = 1;
  string id = 2;
  InstanceState state = 3;
}
message SetStateResponse {
  uint64 revision = 1;
  uint32 drain_wait_ms = 2;
}
message ReportCheckRequest {
  string service = 1;
  string id = 2;
  CheckReport check = 3;
  uint64 incarnation = 4;
}
message ReportCheckResponse {
  uint64 revision = 1;
}
message RegisterTtlRequest {
  string service = 1;
  string id = 2;
  string address = 3;
  uint32 port = 4;
  string protocol = 5;
  oneof weight_set {
    uint32 weight = 6;
  }
  string zone = 7;
  map<string, string> tags = 8;
  InstanceState state = 9;
  map<string, uint32> ports = 10;
  string base_path = 11;
  bool takeover = 12;
  uint32 ttl_ms = 13;
  string label = 14;
  repeated CheckReport checks = 15;
}
message RegisterTtlResponse {
  Instance instance = 1;
  uint64 revision = 2;
  uint32 renew_after_ms = 3;
  uint32 drain_wait_ms = 4;
}
message DeregisterTtlRequest {
  string service = 1;
  string id = 2;
  string address = 3;
  uint32 port = 4;
}
message DeregisterTtlResponse {
  uint64 revision = 1;
}
`,
  'rollcall/v1/cluster.proto': `
syntax = "proto3";
package rollcall.v1;
import "rollcall/v1/calls.proto";
import "rollcall/v1/errors.proto";
import "rollcall/v1/tree.proto";
service Cluster {
  rpc Status(StatusRequest) returns (StatusResponse);
  rpc Members(MembersRequest) returns (MembersResponse);
  rpc Audit(AuditRequest) returns (AuditResponse);
  rpc Events(EventsRequest) returns (EventsResponse);
  rpc Callers(CallersRequest) returns (CallersResponse);
  rpc Calls(CallsRequest) returns (CallsResponse);
  rpc Diagnose(DiagnoseRequest) returns (DiagnoseResponse);
  rpc ForwardToMember(ForwardToMemberRequest) returns (ForwardToMemberResponse);
  rpc SlowRequests(SlowRequestsRequest) returns (SlowRequestsResponse);
  rpc LargestNodes(LargestNodesRequest) returns (LargestNodesResponse);
  rpc ChangeMember(ChangeMemberRequest) returns (ChangeMemberResponse);
  rpc Backup(BackupRequest) returns (stream BackupResponse);
  rpc Namespaces(NamespacesRequest) returns (NamespacesResponse);
  rpc CreateNamespace(CreateNamespaceRequest) returns (CreateNamespaceResponse);
  rpc RemoveNamespace(RemoveNamespaceRequest) returns (RemoveNamespaceResponse);
}
message NamespacesRequest {}
message Namespace {
  string name = 1;
  uint32 nodes = 2;
  uint32 sessions = 3;
  uint64 max_nodes = 4;
  uint64 max_bytes = 5;
}
message NamespacesResponse {
  repeated Namespace namespaces = 1;
  uint64 revision = 2;
}
message CreateNamespaceRequest {
  string name = 1;
  string actor = 2;
  string reason = 3;
}
message CreateNamespaceResponse {
  uint64 revision = 1;
}
message RemoveNamespaceRequest {
  string name = 1;
  bool recursive = 2;
  string actor = 3;
  string reason = 4;
}
message RemoveNamespaceResponse {
  uint64 revision = 1;
}
message StatusRequest {}
message StatusResponse {
  string cluster_id = 1;
  string member_id = 2;
  string name = 3;
  string version = 4;
  string leader = 5;
  bool has_quorum = 6;
  uint64 term = 7;
  uint64 commit_index = 8;
  uint64 applied_index = 9;
  uint32 sessions = 10;
  uint32 watches = 11;
  uint32 nodes = 12;
  uint32 services = 13;
  uint64 uptime_ms = 14;
  uint64 confirmation_age_ms = 15;
  uint32 connections = 16;
  uint64 compact_revision = 17;
  uint64 checkpoint_index = 18;
  uint64 disk_free_bytes = 19;
  string disk = 20;
  bool corrupt = 21;
  uint32 generation = 22;
  uint32 cluster_version = 23;
  uint32 max_supported_version = 24;
  uint32 target_voters = 25;
  uint64 certificate_expires_at = 26;
  bool auto_upgrade = 27;
  uint64 time = 28;
  uint64 requests = 29;
  double longest_request_ms = 30;
  uint64 cpu_ms = 31;
  uint32 clients = 32;
  string access_mode = 33;
  repeated ExpiringToken expiring_tokens = 34;
  uint32 expiring_token_count = 35;
}
message ExpiringToken {
  string name = 1;
  uint64 expires_at = 2;
}
message MembersRequest {}
message MemberInfo {
  string id = 1;
  string name = 2;
  string address = 3;
  string peer_address = 4;
  string http_address = 5;
  string role = 6;
  uint64 term = 7;
  uint64 commit_index = 8;
  uint64 applied_index = 9;
  uint32 pid = 10;
  string version = 11;
  string disk = 12;
  uint32 max_supported_version = 13;
  string configured_address = 14;
  bool voter = 15;
  string peer_auth = 16;
}
message MembersResponse {
  repeated MemberInfo members = 1;
}
message AuditRequest {
  Consistency consistency = 1;
  uint64 min_revision = 2;
  uint32 limit = 3;
  uint64 before = 4;
  bool values = 5;
}
message AuditEntry {
  uint64 revision = 1;
  uint64 time = 2;
  string action = 3;
  string subject = 4;
  string actor = 5;
  string reason = 6;
}
message AuditResponse {
  repeated AuditEntry entries = 1;
  uint64 revision = 2;
  uint64 next_before = 3;
}
message EventsRequest {
  uint64 since = 1;
  string instance = 2;
}
message CommonAttribute {
  string name = 1;
  string value = 2;
  uint32 count = 3;
}
message BulkChangeEvent {
  string kind = 1;
  uint64 until = 2;
  uint64 revision = 3;
  uint32 count = 4;
  repeated string names = 5;
  uint32 sample = 6;
  repeated CommonAttribute common_attributes = 7;
  bool partial = 8;
}
message HealthChangeEvent {
  uint64 first_time = 1;
  uint64 revision = 2;
  uint32 count = 3;
  string service = 4;
  string id = 5;
  string check = 6;
  string status = 7;
  string output = 8;
}
message LeaderEvent {
  uint64 term = 1;
  string leader = 2;
  uint64 leaderless_ms = 3;
}
message LogEvent {
  string level = 1;
  string event = 2;
  string text = 3;
}
message ClusterEvent {
  uint64 time = 1;
  oneof kind {
    BulkChangeEvent bulk_change = 2;
    LeaderEvent leader = 3;
    LogEvent log = 4;
    HealthChangeEvent health = 5;
  }
}
message EventsResponse {
  string member = 1;
  uint64 since = 2;
  repeated ClusterEvent events = 3;
}
message CallersRequest {
  string service = 1;
  uint32 limit = 2;
}
message Caller {
  repeated string identities = 1;
  uint64 session = 2;
  string label = 3;
  string state = 4;
  uint64 behind_ms = 5;
  repeated string services = 6;
  uint32 watches = 7;
}
message CallersResponse {
  string member = 1;
  repeated Caller callers = 2;
  uint32 current = 3;
  uint32 behind = 4;
  uint32 stale = 5;
}
message DiagnoseRequest {}
message DiagnoseResponse {
  string runtime = 1;
  string system = 2;
  oneof open_files_known {
    uint32 open_files = 3;
  }
  oneof open_files_max_known {
    uint32 open_files_max = 4;
  }
  uint32 connections_max = 5;
  uint64 resident_bytes = 6;
  uint64 memory_bytes = 7;
  uint64 heap_bytes = 8;
  uint64 heap_bytes_max = 9;
  oneof swapped_bytes_known {
    uint64 swapped_bytes = 10;
  }
  double load_average = 11;
  uint32 processors = 12;
  double event_loop_lag_ms = 13;
  oneof disk_free_bytes_known {
    uint64 disk_free_bytes = 14;
  }
  oneof disk_bytes_known {
    uint64 disk_bytes = 15;
  }
  repeated double writes_ms = 16;
  string write_error = 17;
  repeated PeerProbe peer_probes = 18;
  string certificate_error = 19;
}
message PeerProbe {
  string member = 1;
  string port = 2;
  string address = 3;
  double ms = 4;
  string error = 5;
}
message ForwardToMemberRequest {
  string member = 1;
  string method = 2;
  bytes request = 3;
}
message ForwardToMemberResponse {
  oneof result {
    bytes response = 1;
    ErrorDetail error = 2;
  }
}
message SlowRequestsRequest {
  uint64 since = 1;
}
message SlowRequest {
  uint64 time = 1;
  string method = 2;
  string code = 3;
  double ms = 4;
  string subject = 5;
  string from = 6;
}
message SlowRequestsResponse {
  string member = 1;
  repeated SlowRequest requests = 2;
}
message LargestNodesRequest {
  uint32 count = 1;
}
message LargeNode {
  string path = 1;
  uint32 bytes = 2;
  uint32 children = 3;
}
message LargestNodesResponse {
  repeated LargeNode by_bytes = 1;
  repeated LargeNode by_children = 2;
}
message BackupRequest {}
message BackupResponse {
  bytes block = 1;
}
message ChangeMemberRequest {
  string action = 1;
  string name = 2;
  bool dry_run = 3;
  string actor = 4;
  string reason = 5;
  uint32 voters = 6;
  bool auto = 7;
}
message ChangeMemberResponse {
  string text = 1;
  uint64 revision = 2;
}
`,
  'rollcall/v1/errors.proto': `
syntax = "proto3";
package rollcall.v1;
enum FailureOutcome {
  FAILURE_OUTCOME_NOT_APPLIED = 0;
  FAILURE_OUTCOME_UNKNOWN = 1;
}
message ErrorDetail {
  string code = 1;
  bool retryable = 2;
  FailureOutcome outcome = 3;
  string message = 4;
  uint32 retry_after_ms = 5;
  sint32 position = 6;
  string reason = 7;
}
`,
  'rollcall/v1/sessions.proto': `
syntax = "proto3";
package rollcall.v1;
import "rollcall/v1/calls.proto";
import "rollcall/v1/catalog.proto";
import "rollcall/v1/errors.proto";
import "rollcall/v1/tree.proto";
service Sessions {
  rpc List(ListSessionsRequest) returns (ListSessionsResponse);
  rpc Get(GetSessionRequest) returns (GetSessionResponse);
  rpc Revoke(RevokeSessionRequest) returns (RevokeSessionResponse);
  rpc Stream(stream StreamRequest) returns (stream StreamResponse);
}
message OpenSessionRequest {
  bytes secret = 1;
  uint32 timeout_ms = 2;
  uint32 grace_ms = 3;
  string label = 4;
}
message OpenSessionResponse {
  uint64 session = 1;
  uint32 timeout_ms = 2;
  uint32 grace_ms = 3;
  uint32 epoch = 4;
  uint64 last_seq = 5;
}
message CloseSessionRequest {}
message SessionInfo {
  uint64 session = 1;
  uint32 timeout_ms = 2;
  uint32 grace_ms = 3;
  uint32 epoch = 4;
  bool detached = 5;
  uint64 last_seq = 6;
  uint64 last_revision = 7;
  uint32 nodes = 8;
  string label = 9;
  uint64 opened_at = 10;
  string member = 11;
}
message ListSessionsRequest {
  Consistency consistency = 1;
  uint64 min_revision = 2;
  uint32 limit = 3;
  uint64 after = 4;
}
message ListSessionsResponse {
  repeated SessionInfo sessions = 1;
  uint64 revision = 2;
  uint64 next_after = 3;
}
message GetSessionRequest {
  uint64 session = 1;
  Consistency consistency = 2;
  uint64 min_revision = 3;
  uint32 limit = 4;
  string after = 5;
}
message GetSessionResponse {
  SessionInfo session = 1;
  repeated string paths = 2;
  uint64 revision = 3;
  string next_after = 4;
}
message RevokeSessionRequest {
  uint64 session = 1;
  string actor = 2;
  string reason = 3;
}
message RevokeSessionResponse {
  uint64 revision = 1;
  uint32 nodes = 2;
}
message AttachRequest {
  uint64 session = 1;
  bytes secret = 2;
}
message StreamRequest {
  repeated StreamOperation operations = 1;
  uint64 acked_seq = 2;
  uint64 touch = 3;
  CallReport calls = 4;
  bool bookmark_on_touch = 5;
}
message StreamOperation {
  uint64 id = 1;
  uint64 seq = 2;
  uint32 timeout_ms = 3;
  oneof operation {
    OpenSessionRequest open = 10;
    AttachRequest attach = 11;
    CloseSessionRequest close = 12;
    CreateRequest create = 13;
    SetRequest set = 14;
    DeleteRequest delete = 15;
    TransactRequest transact = 16;
    GetRequest get = 17;
    ListRequest list = 18;
    RegisterRequest register = 19;
    UpdateInstanceRequest update_instance = 20;
    DeregisterRequest deregister = 21;
    ServicesRequest services = 22;
    InstancesRequest instances = 23;
    WatchRequest watch = 24;
    uint64 unwatch = 25;
    bool skip = 26;
    GetAclRequest get_acl = 27;
    SetAclRequest set_acl = 28;
    HistoryRequest history = 29;
    ReportCheckRequest report_check = 30;
  }
  InstanceFilter watch_filter = 4;
}
message StreamResponse {
  repeated StreamItem items = 1;
  string cluster_epoch = 15;
}
message StreamItem {
  oneof item {
    OperationResponse response = 1;
    StreamWatchResponse watch = 2;
    uint64 touched = 3;
    uint64 bookmark = 4;
    Stale stale = 5;
    uint64 live = 6;
    SessionEnded ended = 7;
    bool progress = 8;
    MemberAddresses members = 9;
  }
}
message MemberAddresses {
  repeated string addresses = 1;
}
message SessionEnded {
  string cause = 1;
}
message StreamWatchResponse {
  uint64 id = 1;
  WatchResponse response = 2;
}
message OperationResponse {
  uint64 id = 1;
  oneof result {
    ErrorDetail error = 10;
    OpenSessionResponse open = 11;
    CreateResponse create = 13;
    SetResponse set = 14;
    DeleteResponse delete = 15;
    TransactResponse transact = 16;
    GetResponse get = 17;
    ListResponse list = 18;
    RegisterResponse register = 19;
    ServicesResponse services = 22;
    InstancesResponse instances = 23;
    GetAclResponse get_acl = 27;
    HistoryResponse history = 29;
    uint64 done = 26;
  }
}
`,
  'rollcall/v1/tree.proto': `
syntax = "proto3";
package rollcall.v1;
service Tree {
  rpc Create(CreateRequest) returns (CreateResponse);
  rpc Set(SetRequest) returns (SetResponse);
  rpc Delete(DeleteRequest) returns (DeleteResponse);
  rpc Get(GetRequest) returns (GetResponse);
  rpc List(ListRequest) returns (ListResponse);
  rpc GetAcl(GetAclRequest) returns (GetAclResponse);
  rpc SetAcl(SetAclRequest) returns (SetResponse);
  rpc History(HistoryRequest) returns (HistoryResponse);
  rpc PurgeHistory(PurgeHistoryRequest) returns (PurgeHistoryResponse);
  rpc Quotas(QuotasRequest) returns (QuotasResponse);
  rpc SetQuota(SetQuotaRequest) returns (SetQuotaResponse);
  rpc Transact(TransactRequest) returns (TransactResponse);
  rpc Watch(WatchRequest) returns (stream WatchResponse);
}
enum NodeKind {
  NODE_KIND_PERSISTENT = 0;
  NODE_KIND_EPHEMERAL = 1;
  NODE_KIND_CONTAINER = 2;
  NODE_KIND_TTL = 3;
}
enum Consistency {
  CONSISTENCY_LINEARIZABLE = 0;
  CONSISTENCY_SESSION = 1;
}
message Stat {
  uint64 create_revision = 1;
  uint64 modify_revision = 2;
  uint64 children_revision = 3;
  uint64 create_time = 4;
  uint64 modify_time = 5;
  uint32 version = 6;
  uint64 create_count = 7;
  uint32 acl_version = 8;
  uint64 owner = 9;
  uint32 data_length = 10;
  uint32 child_count = 11;
  NodeKind kind = 12;
  uint64 ttl_ms = 13;
  uint32 ordinal = 14;
  uint64 sequence = 15;
  uint64 incarnation = 16;
}
message Node {
  string path = 1;
  bytes data = 2;
  Stat stat = 3;
  bool null_data = 4;
}
message AclEntry {
  string scheme = 1;
  string id = 2;
  uint32 permissions = 3;
}
message CreateRequest {
  string path = 1;
  bytes data = 2;
  NodeKind kind = 3;
  bool sequential = 4;
  uint64 ttl_ms = 5;
  repeated AclEntry acl = 6;
  bool null_data = 7;
}
message CreateResponse {
  string path = 1;
  Stat stat = 2;
  uint64 revision = 3;
}
message SetRequest {
  string path = 1;
  bytes data = 2;
  oneof version_set {
    uint32 version = 3;
  }
  bool null_data = 4;
}
message SetResponse {
  Stat stat = 1;
  uint64 revision = 2;
  uint32 drain_wait_ms = 3;
}
message DeleteRequest {
  string path = 1;
  oneof version_set {
    uint32 version = 2;
  }
  bool recursive = 3;
  string actor = 4;
  string reason = 5;
}
message DeleteResponse {
  uint64 revision = 1;
  uint32 nodes = 2;
}
message GetAclRequest {
  string path = 1;
  Consistency consistency = 2;
  uint64 min_revision = 3;
}
message GetAclResponse {
  repeated AclEntry acl = 1;
  Stat stat = 2;
  uint64 revision = 3;
}
message SetAclRequest {
  string path = 1;
  repeated AclEntry acl = 2;
  oneof version_set {
    uint32 version = 3;
  }
}
message HistoryRequest {
  string path = 1;
  Consistency consistency = 2;
  uint64 min_revision = 3;
}
message NodeVersion {
  uint64 revision = 1;
  uint64 time = 2;
  uint32 version = 3;
  string actor = 4;
  string reason = 5;
  bytes data = 6;
  repeated AclEntry acl = 7;
  Replacement end = 8;
}
message Replacement {
  uint64 revision = 1;
  uint64 time = 2;
  string actor = 3;
  string reason = 4;
  bool deleted = 5;
}
message HistoryResponse {
  repeated NodeVersion values = 1;
  uint64 revision = 2;
}
message PurgeHistoryRequest {
  string path = 1;
  uint64 value = 2;
  string actor = 3;
  string reason = 4;
}
message PurgeHistoryResponse {
  uint64 revision = 1;
  uint32 values = 2;
}
message QuotasRequest {
  Consistency consistency = 1;
  uint64 min_revision = 2;
}
message Quota {
  string path = 1;
  uint64 max_nodes = 2;
  uint64 max_bytes = 3;
  uint64 nodes = 4;
  uint64 bytes = 5;
}
message QuotasResponse {
  repeated Quota quotas = 1;
  uint64 revision = 2;
}
message SetQuotaRequest {
  string path = 1;
  uint64 max_nodes = 2;
  uint64 max_bytes = 3;
  string actor = 4;
  string reason = 5;
}
message SetQuotaResponse {
  uint64 revision = 1;
}
message GetRequest {
  string path = 1;
  Consistency consistency = 2;
  uint64 min_revision = 3;
  bool with_protocol_data = 40;
}
message GetResponse {
  Node node = 1;
  uint64 revision = 2;
  ProtocolData protocol_data = 40;
}
message ProtocolData {
  string protocol = 1;
  string json = 2;
}
message ListRequest {
  string path = 1;
  Consistency consistency = 2;
  uint64 min_revision = 3;
  uint32 limit = 4;
  string after = 5;
  bool with_data = 6;
  bool recursive = 7;
}
message ListResponse {
  repeated Node nodes = 1;
  uint64 revision = 2;
  string next_after = 3;
}
message Guard {
  string path = 1;
  oneof exists_set {
    bool exists = 2;
  }
  oneof version_set {
    uint32 version = 3;
  }
  oneof create_revision_set {
    uint64 create_revision = 4;
  }
  oneof modify_revision_set {
    uint64 modify_revision = 5;
  }
  oneof owner_set {
    uint64 owner = 6;
  }
  oneof data_set {
    bytes data = 7;
  }
  oneof children_revision_set {
    uint64 children_revision = 8;
  }
}
message AdvanceCountersRequest {
  string path = 1;
  uint32 version = 2;
  uint64 create_count = 3;
}
message Operation {
  oneof operation {
    CreateRequest create = 1;
    SetRequest set = 2;
    DeleteRequest delete = 3;
    AdvanceCountersRequest advance_counters = 4;
  }
}
message TransactRequest {
  repeated Guard guards = 1;
  repeated Operation operations = 2;
  string actor = 3;
  string reason = 4;
}
message TransactResponse {
  repeated OperationResult results = 1;
  uint64 revision = 2;
}
message OperationResult {
  oneof result {
    CreateResponse create = 1;
    SetResponse set = 2;
    DeleteResponse delete = 3;
  }
}
enum WatchScope {
  WATCH_SCOPE_NODE = 0;
  WATCH_SCOPE_CHILDREN = 1;
  WATCH_SCOPE_SUBTREE = 2;
}
message WatchRequest {
  string path = 1;
  WatchScope scope = 2;
  oneof start {
    bool snapshot = 3;
    uint64 after_revision = 4;
  }
}
enum EventType {
  EVENT_TYPE_CREATED = 0;
  EVENT_TYPE_CHANGED = 1;
  EVENT_TYPE_DELETED = 2;
  EVENT_TYPE_OVERRIDDEN = 3;
  EVENT_TYPE_HEALTH_CHANGED = 4;
}
message Event {
  EventType type = 1;
  Node node = 2;
  string cause = 3;
  Override override = 4;
  InstanceHealth health = 5;
}
message Override {
  string action = 1;
  string actor = 2;
  string reason = 3;
  uint64 until = 4;
  uint64 revision = 5;
}
message HealthCheck {
  string id = 1;
  string kind = 2;
  string status = 3;
  string output = 4;
  uint64 since = 5;
  bool timed_out = 6;
}
message Maintenance {
  string scope = 1;
  string reason = 2;
}
message InstanceHealth {
  repeated HealthCheck checks = 1;
  repeated Maintenance maintenance = 2;
  uint64 revision = 3;
}
message WatchResponse {
  oneof kind {
    Snapshot snapshot = 1;
    Events events = 2;
    uint64 bookmark = 3;
    Stale stale = 4;
    uint64 live = 5;
  }
  string cluster_epoch = 15;
}
message Snapshot {
  repeated SnapshotNode nodes = 1;
  uint64 revision = 2;
  bool complete = 3;
  bool resync = 4;
  bool restarted = 5;
  bool epoch_changed = 6;
}
message SnapshotNode {
  Node node = 1;
  Override override = 2;
  InstanceHealth health = 3;
}
message Events {
  uint64 revision = 1;
  repeated Event events = 2;
  bool more = 3;
}
message Stale {
  uint64 age_ms = 1;
}
`,
};
