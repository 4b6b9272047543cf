/** Types of the API. `tools/console` generates this file from `tests/golden/openapi.json`. Do not edit. */

export type Actions = Record<string, { description: string; example: { actions: string[]; effect: string; resources: string[] }; related_endpoints: string[]; resources: string[] }>;

export interface AddCommand {
    command: string;
    may_include_password: boolean;
    password: "not_needed" | "prompt" | "included";
    servers: AgentServer[];
    version: string;
    warnings: string[];
}

export interface AdviceStep {
    command: string;
    text: string;
}

export interface AffectedAgents {
    agents: GroupRuleAgent[];
    connected: number;
    total: number;
}

export interface Agent {
    configSum?: string;
    dateAdd?: string;
    disconnection_time?: string;
    group?: string[];
    group_config_status?: string;
    id?: string;
    ip?: string;
    labels?: Record<string, string>;
    lastEvent?: string;
    lastKeepAlive?: string;
    manager?: string;
    mergedSum?: string;
    name?: string;
    node_name?: string;
    offlineReason?: string;
    offlineSince?: string;
    os?: { arch?: string; build?: string; codename?: string; major?: string; minor?: string; name?: string; platform?: string; uname?: string; version?: string };
    registerIP?: string;
    status?: string;
    status_code?: number;
    version?: string;
}

export interface AgentCombination {
    configSum?: string;
    count: number;
    dateAdd?: string;
    disconnection_time?: string;
    group?: string[];
    group_config_status?: string;
    id?: string;
    ip?: string;
    labels?: Record<string, string>;
    lastEvent?: string;
    lastKeepAlive?: string;
    manager?: string;
    mergedSum?: string;
    name?: string;
    node_name?: string;
    offlineReason?: string;
    offlineSince?: string;
    os?: { arch?: string; build?: string; codename?: string; major?: string; minor?: string; name?: string; platform?: string; uname?: string; version?: string };
    registerIP?: string;
    status?: string;
    status_code?: number;
    version?: string;
}

export interface AgentConfPart {
    bytes: number;
    group: string;
    text?: string;
    version: number;
}

export interface AgentDeliveries {
    agent: string;
    deliveries: AgentDelivery[];
    index: number;
    total: number;
}

export interface AgentDelivery {
    agent: string;
    answer?: string;
    attempts: number;
    command: number;
    epoch?: number;
    fell_back?: Fallback;
    form?: string;
    issued_at: string;
    issuer: string | null;
    kind: "restart" | "reconnect" | "active_response" | "upgrade" | "configuration";
    reason?: "started" | "shutdown_then_startup" | "new_process" | "reconnected" | "refused" | "unwritten" | "no_evidence" | "not_sent_in_time" | "agent_removed" | "no_answer_expected" | "not_connected" | "too_many_failures" | "canary_failed" | "cancelled" | "package_on_its_way" | "upgraded" | "came_to_nothing" | "not_received" | "not_returned" | "soaked" | "daemons_answered" | "daemons_silent" | "files_rejected" | "disappeared" | "left_group" | "unaffected" | "windows_conflict" | "deadline_passed" | "none_confirmed" | "too_few_confirmed" | "superseded";
    revision: number;
    sent_at?: string;
    shares?: number;
    since: string;
    stage: "queued" | "sent" | "acknowledged" | "confirmed" | "failed" | "unproven" | "expired" | "cancelled" | "written" | "held";
}

export interface AgentEvent {
    configSum?: string;
    dateAdd?: string;
    disconnection_time?: string;
    group?: string[];
    group_config_status?: string;
    id?: string;
    ip?: string;
    key_conflict?: KeyConflict;
    labels?: Record<string, string>;
    lastEvent?: string;
    lastKeepAlive?: string;
    manager?: string;
    mergedSum?: string;
    name?: string;
    node_name?: string;
    offlineReason?: string;
    offlineSince?: string;
    os?: { arch?: string; build?: string; codename?: string; major?: string; minor?: string; name?: string; platform?: string; uname?: string; version?: string };
    refused_files?: RefusedFiles;
    registerIP?: string;
    status?: string;
    status_code?: number;
    stopped_by_command?: number;
    stopped_collector?: boolean;
    version?: string;
}

export interface AgentGroupFile {
    bytes: number;
    group: string;
    overrides: string[];
    path: string;
    version: number;
}

export interface AgentGroupFiles {
    agent: string;
    agent_conf: AgentConfPart[];
    checksum?: string;
    files: AgentGroupFile[];
    groups: AgentGroupVersion[];
    index: number;
    reported_checksum?: string;
}

export interface AgentGroupVersion {
    group: string;
    readable: boolean;
    staged: boolean;
    version?: number;
}

export interface AgentHistory {
    agent: string;
    complete: boolean;
    connection_closed?: boolean;
    explanation?: string;
    history: AgentTransition[];
    index: number;
    key_conflict?: KeyConflict;
    may_enroll_until?: string;
    outstanding_files?: OutstandingFiles;
    own_name?: string;
    record: Agent;
    refused_files?: RefusedFiles;
    staged_versions?: AgentStagedVersion[];
    stopped_by_command?: number;
    stopped_collector?: boolean;
}

export interface AgentImport {
    added: string[];
    conflicts: ImportConflict[];
    unchanged: number;
    written: boolean;
}

export interface AgentKey {
    id: string;
    key: string;
}

export interface AgentOverview {
    agent_os: { count: number; os: { name: string; platform: string; version: string } }[];
    agent_status: AgentStatusSummary;
    agent_version: { count: number; version: string }[];
    groups: Group[];
    last_registered_agent: Agent[];
    nodes: { count: number; node_name: string }[];
}

export interface AgentRemoved {
    id: string;
    removed: boolean;
}

export interface AgentServer {
    address: string;
    enrollment_port: number;
    port: number;
    protocol: string;
    verified: boolean;
}

export interface AgentStagedVersion {
    command: number;
    group: string;
    stage?: "queued" | "sent" | "acknowledged" | "confirmed" | "failed" | "unproven" | "expired" | "cancelled" | "written" | "held";
    version: number;
}

export interface AgentStatusSummary {
    configuration: { not_synced: number; synced: number; total: number };
    connection: { active: number; disconnected: number; never_connected: number; pending: number; total: number };
}

export interface AgentSummary {
    groups: Record<string, number>;
    os: Record<string, number>;
    status: { active: number; disconnected: number; never_connected: number; pending: number };
}

export interface AgentSync {
    id: string;
    synced: boolean;
}

export interface AgentTransition {
    at: string;
    epoch: number;
    index: number;
    node: string | null;
    reason?: string;
    shown_status?: string;
    status: string;
}

export type Anything = Record<string, unknown>;

export interface Api {
    api_version: string;
    hostname: string;
    license_name: string;
    license_url: string;
    revision: string;
    timestamp: string;
    title: string;
}

export interface ApiConfiguration {
    node_api_config: { access: { block_time: number; max_login_attempts: number; max_request_per_minute: number }; authentication_pool_size: number; cors: Anything; drop_privileges: boolean; experimental_features: boolean; host: string[]; https: Anything; intervals: { request_timeout: number }; logs?: Anything; max_upload_size: number; port: number; upload_configuration?: Anything };
    node_name: string;
}

export interface ApiKey {
    created_at: string;
    expired: boolean;
    expires_at: string;
    id: string;
    last_used_at: string | null;
    name: string;
    owner: string;
    permissions: ApiKeyPermission[];
}

export interface ApiKeyPermission {
    actions: string[];
    resources: string[];
}

export interface ApiKeys {
    index: number;
    items: ApiKey[];
}

export interface Audit {
    deeds: AuditRecord[];
    index: number;
    summaries: AuditSummary[];
    total: number;
}

export interface AuditApiKey {
    id: string;
    name: string;
}

export interface AuditChain {
    index: number;
    last_hash: string;
    last_sequence: number;
    next: number | null;
    records: AuditRecord[];
    removed: RemovedRecords[];
}

export interface AuditEnd {
    cancelled_by: string | null;
    confirmed: number;
    expired: number;
    failed: number;
    failure: AuditFailure | null;
    stopped_by: "too_many_failures" | "canary_failed" | "cancelled" | "deadline_passed" | "none_confirmed" | "too_few_confirmed" | "superseded" | null;
    unchecked: number;
    unproven: number;
    written: number;
}

export interface AuditFailure {
    agent: string;
    detail: string | null;
    reason: string;
}

export interface AuditObject {
    id: string | null;
    kind: "agent" | "group" | "user" | "command" | "node" | "role" | "policy" | "rule" | "file" | "token" | "api_key";
    name: string | null;
    skipped: boolean;
}

export interface AuditOrder {
    agents: number;
    detail: string | null;
    end: AuditEnd | null;
    index: number;
    kind: "restart" | "reconnect" | "active_response" | "upgrade" | "configuration";
    user: string | null;
}

export interface AuditRecord {
    action?: string;
    address?: string | null;
    api_key?: AuditApiKey;
    at: string;
    change: string;
    count?: number;
    hash?: string;
    index: number;
    more_agents?: string[];
    more_objects?: number;
    objects?: AuditObject[];
    order?: AuditOrder;
    parameters?: Record<string, unknown>;
    previous?: string;
    refused: string | null;
    result?: "done" | "partial" | "refused" | "unchanged" | "unknown" | "failed" | "cancelled";
    run_as: boolean;
    selector?: AuditSelector | null;
    sequence?: number;
    since?: string | null;
    target: string;
    user: string;
    version?: AuditVersion;
}

export interface AuditRetention {
    days: number;
    index: number;
    removed_early: number;
    size_mib: number;
    used_bytes: number;
}

export interface AuditSelector {
    kind: "all" | "list" | "group" | "node" | "filter";
    query: string | null;
}

export interface AuditSummary {
    outcome: "done" | "partial" | "refused" | "unchanged" | "unknown" | "ordered" | "pending" | "confirmed" | "sent" | "failed" | "cancelled" | "current" | "rolled_back" | "superseded" | "untested";
    sentence: string;
}

export interface AuditVersion {
    message: string | null;
    number: number;
    staged: boolean;
}

export interface AuthorityProof {
    api_certificate: string;
    authority: string;
    signature: string;
}

export interface Cluster {
    api_urls?: string[];
    clock: string;
    feature_level: number;
    index: number;
    leader: number | null;
    local: LocalStatus;
    members: ClusterMember[];
    name: string;
    term: number;
}

export interface ClusterHistory {
    periods: ClusterPeriod[];
}

export interface ClusterMember {
    active_agents?: number;
    address?: string;
    connected_agents?: number;
    draining_since?: string;
    generation?: number;
    health?: MemberHealth;
    impairment?: string;
    lag: number | null;
    last_contact_ms: number | null;
    leader: boolean;
    lease_until?: string | null;
    manager_restart?: ManagerRestartInfo;
    matched_index: number | null;
    name?: string;
    node_id: number;
    outdated?: boolean;
    peer_address: string;
    rebalancing?: boolean;
    restarting?: boolean;
    standby?: boolean;
    started_at?: string;
    surplus_agents?: number;
    switched_off?: boolean;
    version?: string;
    voter: boolean;
    witness?: boolean;
}

export interface ClusterNode {
    ip?: string;
    name?: string;
    type?: "master" | "worker";
    version?: string;
}

export interface ClusterPeriod {
    at: string;
    leader?: number;
    members: MemberSync[];
    until: string;
}

export interface ClusterProblem {
    advice: ProblemAdvice;
    agent?: string;
    command?: number;
    count?: number;
    detail: string;
    group?: string;
    interface?: string;
    kind: "no_quorum" | "restored_node" | "lost_node" | "quorum_at_risk" | "too_few_voters" | "low_disk_space" | "alerts_disk_full" | "unhealthy_node" | "slow_disk" | "unstable_leader" | "floating_address" | "agents_without_failover" | "connection_limit" | "cluster_clock_ahead" | "wrong_clock" | "expiring_certificate" | "refused_certificate" | "open_enrollment" | "events_without_receiver" | "manager_interface" | "late_events" | "lost_events" | "lost_responses" | "manager_password" | "ruleset_drift" | "too_many_responses" | "host_drift" | "local_edit" | "failed_backup" | "old_backup" | "missing_backup" | "no_backups" | "plain_backups" | "exposed_backup_key" | "mapping_without_source" | "expiring_api_key" | "agent_drop" | "rolled_back_change" | "waiting_change" | "stopped_command" | "stopped_by_restart" | "windows_conflict" | "withheld_files" | "lost_files" | "rejected_file" | "refused_files" | "outstanding_files" | "waiting_for_group" | "refused_machines" | "paused_retention" | "stopped_collector" | "silent_agents" | "key_conflict" | "too_many_labels" | "quiet_agents" | "flapping_agent";
    node?: string;
    severity: "critical" | "warning";
    since: string | null;
}

export interface ClusterStatus {
    enabled: "yes" | "no";
    running: "yes" | "no";
}

export interface Command {
    active_response?: string;
    cancelled_by?: string;
    configuration?: CommandConfiguration;
    deliveries: number;
    failures?: number;
    finished: boolean;
    from_groups?: string[];
    id: number;
    in_flight?: number;
    issued_at: string;
    issuer: string | null;
    kind: "restart" | "reconnect" | "active_response" | "upgrade" | "configuration";
    outcome?: "succeeded" | "partly_failed" | "failed" | "cancelled" | "rolled_back";
    package?: string;
    revision: number;
    rollout?: Rollout;
    selector: CommandSelector;
    send_before: string;
    skipped?: number;
    stages: Record<string, number>;
    state: "running" | "paused" | "stopped" | "finished";
    stopped_by?: "too_many_failures" | "canary_failed" | "cancelled" | "deadline_passed" | "none_confirmed" | "too_few_confirmed" | "superseded";
    version?: string;
    waiting?: CommandWait;
}

export interface CommandConfiguration {
    group?: string;
    message?: string;
    rolled_back: boolean;
    soak_seconds: number;
    version: number;
}

export interface CommandDeliveries {
    command: Command;
    deliveries: Delivery[];
    index: number;
    rollback?: RollbackProgress;
    total: number;
    weakly_confirmed?: number;
    windows?: WindowWait;
}

export interface CommandDryRun {
    canaries?: PlannedCanaries[];
    connected: number;
    failed_items: Failure[];
    groups: TargetCount[];
    index: number;
    nodes: TargetCount[];
    obstacles?: Obstacle[];
    systems: TargetCount[];
    targets: number;
    total_failed_items: number;
    versions: TargetCount[];
    warnings?: Failure[];
    windows?: WindowWait;
}

export interface CommandIssued {
    command: number;
    failed_items: Failure[];
    index: number;
    obstacles?: Obstacle[];
    targets: number;
    total_failed_items: number;
}

export interface CommandProgress {
    agents: number[];
    canaries?: number;
    command: Command;
    index: number;
    legend: ("queued" | "sent" | "acknowledged" | "confirmed" | "failed" | "unproven" | "expired" | "cancelled" | "written" | "held")[];
    reasons: ReasonCount[];
    stages: string;
}

export interface CommandRemoved {
    id: number;
    removed: boolean;
}

export interface CommandSelector {
    agents?: number;
    all?: boolean;
    among?: number;
    group?: string | null;
    groups?: string[];
    node?: string | null;
    nodes?: string[];
}

export interface CommandWait {
    needed?: number;
    reason: "start_time" | "maintenance_window" | "offline_agents";
    untested?: string[];
}

export interface Commands {
    commands: Command[];
    index: number;
    total: number;
}

export interface ConfigApplied {
    changes: number;
    staged_groups: string[];
    trial: number | null;
}

export interface ConfigChange {
    action: "create" | "update" | "delete";
    diff: string;
    kind: "group" | "group_file" | "policy" | "role" | "retention" | "ruleset_file";
    name: string;
    note: string | null;
}

export interface ConfigFinding {
    file: string;
    line: number | null;
    message: string;
}

export interface ConfigPlan {
    agents?: GroupEffect[];
    changes: ConfigChange[];
    errors: ConfigFinding[];
    id: string | null;
    needs: string[];
    unmanaged: ConfigChange[];
    warnings: ConfigFinding[];
}

export interface ConfigurationFinding {
    effect: string;
    is_fatal: boolean;
    line: number;
    message: string;
    option?: string;
}

export interface ConfigurationFindings {
    accepted: boolean;
    findings: ConfigurationFinding[];
    index: number;
}

export interface Confirmation {
    error: number;
    message: string;
    warnings?: string[];
}

export interface CreatedApiKey {
    index: number;
    key: ApiKey;
    token: string;
}

export interface CreatedJoinToken {
    expires_at: string;
    node_id: number;
    token: string;
}

export interface Delivery {
    agent: string;
    answer?: string;
    attempts: number;
    epoch?: number;
    fell_back?: Fallback;
    form?: string;
    name?: string;
    prove_by?: string;
    reason?: "started" | "shutdown_then_startup" | "new_process" | "reconnected" | "refused" | "unwritten" | "no_evidence" | "not_sent_in_time" | "agent_removed" | "no_answer_expected" | "not_connected" | "too_many_failures" | "canary_failed" | "cancelled" | "package_on_its_way" | "upgraded" | "came_to_nothing" | "not_received" | "not_returned" | "soaked" | "daemons_answered" | "daemons_silent" | "files_rejected" | "disappeared" | "left_group" | "unaffected" | "windows_conflict" | "deadline_passed" | "none_confirmed" | "too_few_confirmed" | "superseded";
    received?: boolean;
    restored?: boolean;
    revision: number;
    sent_at?: string;
    shares?: number;
    silent_daemons?: string[];
    since: string;
    stage: "queued" | "sent" | "acknowledged" | "confirmed" | "failed" | "unproven" | "expired" | "cancelled" | "written" | "held";
}

export interface DeliveryEvent {
    agent: string;
    answer?: string;
    attempts: number;
    command: number;
    epoch?: number;
    fell_back?: Fallback;
    form?: string;
    reason?: "started" | "shutdown_then_startup" | "new_process" | "reconnected" | "refused" | "unwritten" | "no_evidence" | "not_sent_in_time" | "agent_removed" | "no_answer_expected" | "not_connected" | "too_many_failures" | "canary_failed" | "cancelled" | "package_on_its_way" | "upgraded" | "came_to_nothing" | "not_received" | "not_returned" | "soaked" | "daemons_answered" | "daemons_silent" | "files_rejected" | "disappeared" | "left_group" | "unaffected" | "windows_conflict" | "deadline_passed" | "none_confirmed" | "too_few_confirmed" | "superseded";
    revision: number;
    sent_at?: string;
    shares?: number;
    since: string;
    stage: "queued" | "sent" | "acknowledged" | "confirmed" | "failed" | "unproven" | "expired" | "cancelled" | "written" | "held";
}

export interface Diagnostics {
    has_quorum: boolean;
    nodes: NodeDiagnostics[];
}

export interface DueAgent {
    due_at: string;
    id: string;
    name: string;
    status: string;
}

export type Effects = Record<string, "allow" | "deny">;

export interface EnrollmentToken {
    address: string | null;
    created?: string;
    created_at: string;
    created_by: string | null;
    credential?: boolean;
    description: string | null;
    expires?: string;
    expires_at: string;
    id: string;
    max_uses: number | null;
    revoked?: boolean;
    state: "valid" | "expired" | "revoked" | "used_up";
    uses: number;
}

export interface Failure {
    error: { code: number; message: string; remediation?: string };
    id: (number | string)[];
}

export interface FailureEffect {
    detail: string;
    kind: string;
    severity: "critical" | "warning";
}

export interface FailureImpact {
    items: HostImpact[];
    single_host: boolean;
}

export interface Fallback {
    answer?: string;
    reason: "started" | "shutdown_then_startup" | "new_process" | "reconnected" | "refused" | "unwritten" | "no_evidence" | "not_sent_in_time" | "agent_removed" | "no_answer_expected" | "not_connected" | "too_many_failures" | "canary_failed" | "cancelled" | "package_on_its_way" | "upgraded" | "came_to_nothing" | "not_received" | "not_returned" | "soaked" | "daemons_answered" | "daemons_silent" | "files_rejected" | "disappeared" | "left_group" | "unaffected" | "windows_conflict" | "deadline_passed" | "none_confirmed" | "too_few_confirmed" | "superseded";
}

export interface FleetHistory {
    buckets: HistoryBucket[];
    index: number;
    marks: HistoryMark[];
    now: string;
    step_seconds: number;
}

export interface FloatingAddress {
    address: string;
    held: boolean;
    standby: boolean;
}

export interface Group {
    configSum?: string;
    count?: number;
    mergedSum?: string;
    name?: string;
}

export interface GroupChange {
    agents: number;
    at: string;
    files: string[];
    index: number;
    joined: string[];
    left: string[];
    undoable: boolean;
    user?: string;
}

export interface GroupChanges {
    changes: GroupChange[];
    index: number;
    total: number;
}

export interface GroupConfiguration {
    affected_items: { config: Anything; filters: Anything }[];
    total_affected_items: number;
}

export interface GroupDiff {
    against?: number;
    changes: GroupFileDiff[];
    group: string;
    has_base: boolean;
    index: number;
    version: number;
}

export interface GroupEffect {
    group: string;
    joining: AffectedAgents;
    leaving: AffectedAgents;
    recipients: AffectedAgents;
}

export interface GroupFile {
    filename?: string;
    hash?: string;
}

export interface GroupFileDiff {
    change: "added" | "changed" | "removed";
    diff?: string;
    new_bytes?: number;
    old_bytes?: number;
    omitted?: "binary" | "too_large";
    path: string;
}

export interface GroupRemoved {
    name: string;
    removed: boolean;
}

export interface GroupRule {
    automatic_members: number;
    group: string;
    manual_members: number;
    rule: string;
    warning?: string;
}

export interface GroupRuleAgent {
    id: string;
    name: string;
}

export interface GroupRuleAgents {
    agents: GroupRuleAgent[];
    total: number;
}

export interface GroupRulePreview {
    group: string;
    index: number;
    joining: GroupRuleAgents;
    leaving: GroupRuleAgents;
    manual_members: number;
    over_limit: number;
    rule: string | null;
    staying: number;
    warning: string;
    warnings?: string[];
}

export interface GroupRuleProgress {
    checked: number;
    total: number;
}

export interface GroupRuleStatus {
    index: number;
    progress: GroupRuleProgress | null;
    rule: GroupRule | null;
}

export interface GroupRules {
    index: number;
    progress: GroupRuleProgress | null;
    rules: GroupRule[];
}

export interface GroupStaging {
    command?: number;
    expects_rollout: boolean;
    group: string;
    index: number;
    required: boolean;
    rollout: StagingPlan;
    untested: boolean;
    version?: number;
}

export interface GroupStagingList {
    groups: GroupStagingSummary[];
    index: number;
}

export interface GroupStagingSummary {
    command: number | null;
    current_version: number;
    group: string;
    required: boolean;
    staged_version: number | null;
}

export interface GroupVersion {
    at?: string;
    author?: string;
    command?: number;
    confirmed?: number;
    ended_at?: string;
    message?: string;
    restores?: number;
    rollout?: StagingPlan;
    state: "current" | "staged" | "superseded" | "rolled_back";
    stopped_by?: "too_many_failures" | "canary_failed" | "cancelled" | "deadline_passed" | "none_confirmed" | "too_few_confirmed" | "superseded";
    version: number;
}

export interface GroupVersionFiles {
    files: VersionFile[];
    group: string;
    index: number;
    version: GroupVersion;
}

export interface GroupVersionResult {
    based_on: number;
    canaries?: PlannedCanaries[];
    changed: boolean;
    changes: GroupFileDiff[];
    command?: number;
    dry_run: boolean;
    group: string;
    index: number;
    recipients?: AffectedAgents;
    rollout?: StagingPlan;
    staged: boolean;
    targets: number;
    version?: number;
    warnings: string[];
    windows?: WindowWait;
}

export interface GroupVersions {
    group: string;
    index: number;
    total: number;
    versions: GroupVersion[];
}

export interface GroupWindows {
    closes_at: string | null;
    conflicting_agents: number;
    group: string;
    open: boolean;
    opens_at: string | null;
    time_zone: string;
    windows: string[];
}

export interface HistoryBucket {
    at: string;
    counts: HistoryCounts | null;
}

export interface HistoryCounts {
    active: number;
    events: number;
    failed_restarts: number;
    min_active: number;
    registered: number;
    restarts: number;
}

export interface HistoryMark {
    at: string;
    command?: number;
    detail: string;
    kind: "rollout" | "failover" | "node_stop" | "outage";
    node?: string;
    until?: string;
}

export interface HostImpact {
    effects: FailureEffect[];
    enrollment_uncertain: boolean;
    hosts_compared: boolean;
    name: string;
    node_id: number;
    not_checked: string[];
}

export interface ImportCommit {
    agents: ImportConflict[];
    file: string | null;
    objects: ObjectConflict[];
    stopped_by: number | null;
}

export interface ImportConflict {
    id: string;
    reason: string;
}

export interface JoinProgress {
    agents: number;
    files: Record<string, string>;
    members: ClusterMember[];
    node_id: number;
    ruleset?: Record<string, string[]>;
    settings: string;
    shared_settings?: SharedSettings;
    unshared_sections: string[];
}

export interface JoinToken {
    api_key: string | null;
    created_by: string | null;
    expires_at: string;
    node_id: number;
    state: string;
}

export interface JoinTokens {
    items: JoinToken[];
}

export interface KeyConflict {
    last_refused_at: string;
    refused_peer: string;
    since: string;
}

export interface LabelCount {
    agents: number;
    key: string;
    value: string;
}

export interface LabelCounts {
    index: number;
    labels: LabelCount[];
    total: number;
}

export interface LocalConfiguration {
    bind_addr: string;
    disabled: boolean;
    hidden: "yes" | "no";
    key: string;
    name: string;
    node_name: string;
    node_type: "master" | "worker";
    nodes: string[];
    port: number;
}

export interface LocalNode {
    cluster: string;
    node: string;
    type: "master" | "worker";
}

export interface LocalStatus {
    applied_index: number;
    committed_index: number;
    forwards_events: boolean;
    free_disk_bytes: number;
    generation: number;
    last_log_index: number;
    node_id: number;
    not_ready: string[];
    not_ready_reasons: string[];
    purged_index: number;
    ready: boolean;
    role: "leader" | "follower" | "candidate" | "learner" | "stopped";
    snapshot_index: number;
}

export type LogCounts = Record<string, { all: number; critical: number; debug: number; error: number; info: number; warning: number }>;

export interface LogLine {
    description?: string;
    level?: string;
    tag?: string;
    timestamp?: string;
}

export interface LoginMethods {
    password_is_restricted: boolean;
    sso: SsoMethod | null;
}

export interface MaintenanceWindows {
    groups: GroupWindows[];
    index: number;
}

export interface ManagerRestartInfo {
    reason?: string;
    since: string;
    state: "ordered" | "restarting" | "restarted" | "refused" | "failed" | "cancelled";
}

export interface Me {
    allow_run_as: boolean;
    id: number;
    roles: { id: number; name: string; policies: { id: number; name: string; policy: PolicyText }[]; rules: { id: number; name: string; rule: Anything }[] }[];
    username: string;
}

export interface MemberDisk {
    free_bytes: number;
    sync_ms: number;
    total_bytes: number;
}

export interface MemberFault {
    cause: string;
    detail: string;
    duty: string;
}

export interface MemberHealth {
    alerts: "ok" | "degraded" | "failed" | "unknown";
    clients: "ok" | "degraded" | "failed" | "unknown";
    disk?: MemberDisk;
    faults: MemberFault[];
    floating_addresses?: FloatingAddress[];
    voting: "ok" | "degraded" | "failed" | "unknown";
}

export interface MemberSync {
    node_id: number;
    sync_ms: number;
}

export interface Members {
    changing: boolean;
    feature_level: number;
    leader: number;
    members: ClusterMember[];
    returning_agents?: number;
    set_at: number;
}

export interface MyPolicies {
    data: { rbac_mode: "white" | "black" } & Record<string, Effects>;
    error: number;
    message: string;
}

export interface NewEnrollmentToken {
    address?: string;
    expires?: string;
    id: string;
    pin_hex?: string;
    token: string;
}

export interface NodeCertificate {
    certificate: string;
}

export type NodeDaemons = Record<string, "running" | "stopped" | "failed" | "starting" | "restarting">;

export interface NodeDiagnostics {
    error?: string;
    files: Record<string, string>;
    name: string;
    node_id: number;
}

export interface NodeEvent {
    address: string;
    draining_since?: string;
    generation: number;
    lease_until: string | null;
    manager_restart?: ManagerRestartInfo;
    name: string;
    node_id: number;
    rebalancing?: boolean;
    restarting?: boolean;
    standby?: boolean;
    started_at: string;
    version: string;
    witness?: boolean;
}

export interface NodeHealth {
    info: { ip: string; n_active_agents: number; name: string; type: "master" | "worker"; version: string };
    status?: { last_check_integrity: { date_end_master: string; date_start_master: string }; last_keep_alive: string; last_sync_agentgroup: { date_end: string; date_start: string; n_synced_chunks: number }; last_sync_agentinfo: { date_end_master: string; date_start_master: string; n_synced_chunks: number }; last_sync_full_agentgroup: { date_end: string; date_start: string; n_synced_chunks: number }; last_sync_integrity: { date_end_master: string; date_start_master: string; total_extra_valid: number; total_files: { extra: number; missing: number; shared: number } }; sync_agent_info_free: boolean; sync_integrity_free: boolean };
}

export interface NodeInfo {
    max_agents: string;
    openssl_support: string;
    path: string;
    type: string;
    tz_name: string;
    tz_offset: string;
    uuid: string;
    version: string;
}

export interface NodeRemoved {
    node_id: number;
    removed: boolean;
}

export interface NodeSync {
    name: string;
    synced: boolean;
}

export interface NodeValidation {
    name: string;
    status: string;
}

export interface Notification {
    at: string;
    count: number;
    critical: boolean;
    detail: string;
    examples: string[];
    id: string;
    kind: string;
    receivers: NotificationReceiver[];
    title: string;
}

export interface NotificationReceiver {
    name: string;
    sent_at: string | null;
    state: "waiting" | "sent" | "expired";
}

export interface Notifications {
    failures: ReceiverFailure[];
    index: number;
    notifications: Notification[];
    total: number;
}

export interface ObjectConflict {
    id: number;
    kind: "user" | "role" | "policy" | "rule";
    reason: string;
}

export interface Obstacle {
    agents: string[];
    reason: string;
}

export interface OutstandingFiles {
    overdue: boolean;
    since: string;
}

export interface OwnSecurityConfiguration {
    index: number;
    strict_permissions: boolean;
}

export interface PlannedCanaries {
    agents: number;
    canaries: AffectedAgents;
    kind: string;
}

export interface Policy {
    id?: number;
    name?: string;
    policy?: PolicyText;
    roles?: number[];
}

export interface PolicyText {
    actions?: string[];
    effect?: string;
    resources?: string[];
}

export interface Problem {
    dapi_errors?: Record<string, { error: string }>;
    detail: string;
    error?: number;
    reasons?: string[];
    remediation?: string;
    request_id?: string;
    retry?: "no" | "later" | "unknown";
    status?: number;
    title: string;
    type?: string;
}

export interface ProblemAdvice {
    action: string;
    page?: string;
    steps: AdviceStep[];
}

export interface Problems {
    complete: boolean;
    index: number;
    problems: ClusterProblem[];
    total: number;
}

export interface ReasonCount {
    agents: number;
    reason: "started" | "shutdown_then_startup" | "new_process" | "reconnected" | "refused" | "unwritten" | "no_evidence" | "not_sent_in_time" | "agent_removed" | "no_answer_expected" | "not_connected" | "too_many_failures" | "canary_failed" | "cancelled" | "package_on_its_way" | "upgraded" | "came_to_nothing" | "not_received" | "not_returned" | "soaked" | "daemons_answered" | "daemons_silent" | "files_rejected" | "disappeared" | "left_group" | "unaffected" | "windows_conflict" | "deadline_passed" | "none_confirmed" | "too_few_confirmed" | "superseded";
    stage: "queued" | "sent" | "acknowledged" | "confirmed" | "failed" | "unproven" | "expired" | "cancelled" | "written" | "held";
}

export interface ReceiverFailure {
    error: string;
    receiver: string;
    since: string;
}

export interface RefusedFiles {
    part: string;
    sum: string;
}

export interface RemovedRecords {
    from: number;
    to: number;
}

export interface RenewedToken {
    index: number;
    token: string;
}

export type Resources = Record<string, { description: string }>;

export interface RetentionPolicies {
    index: number;
    next_check: string | null;
    policies: RetentionPolicy[];
}

export interface RetentionPolicy {
    disconnected_for: string | null;
    due: number;
    due_within_7_days: number;
    group: string | null;
    max_percent: number;
    never_connected_for: string | null;
    paused_since: string | null;
}

export interface RetentionPreview {
    agents: DueAgent[];
    index: number;
    policy: RetentionPolicy;
    total: number;
    waits_until: string | null;
}

export interface Role {
    id?: number;
    name?: string;
    policies?: number[];
    rules?: number[];
    users?: number[];
}

export interface RollbackProgress {
    offered: AffectedAgents;
    outstanding: AffectedAgents;
    received: AffectedAgents;
    restored: AffectedAgents;
}

export interface Rollout {
    canary: number;
    max_in_flight: number | null;
    not_before: string | null;
    offline: "fail" | "wait";
    override_windows?: boolean;
    stop_after_failures: (number | string) | null;
}

export interface Rule {
    id?: number;
    name?: string;
    roles?: number[];
    rule?: Anything;
    source?: "run_as" | "sso";
}

export interface Ruleset {
    files: RulesetFileInfo[];
    hosts: RulesetHostInfo[];
    on_trial: number | null;
    revision: number;
    taken_over: ("decoders" | "lists" | "rules")[];
}

export interface RulesetChange {
    change: number;
    host: string | null;
    messages: string[];
    reason: string | null;
    state: "trying" | "accepted" | "refused";
}

export interface RulesetFileInfo {
    path: string;
    revision: number;
    sha256: string;
    size: number;
}

export interface RulesetHostInfo {
    messages: string[];
    node: string;
    revision: number;
    state: "loaded" | "loading" | "down" | "stopped" | "refused" | "failed";
}

export interface RulesetUpload {
    data: { affected_items: string[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number };
    error: number;
    message: string;
    warnings?: string[];
}

export interface SecurityConfiguration {
    auth_token_exp_timeout: number;
    rbac_mode: "white" | "black";
}

export type SecurityEvent = { allow_run_as?: boolean; id?: number; kind: "user"; roles?: number[]; username?: string } | { id?: number; kind: "role"; name?: string; policies?: number[]; rules?: number[]; users?: number[] } | { id?: number; kind: "policy"; name?: string; policy?: PolicyText; roles?: number[] } | { id?: number; kind: "rule"; name?: string; roles?: number[]; rule?: Anything; source?: "run_as" | "sso" };

export interface SecurityImport {
    added: number;
    conflicts: ObjectConflict[];
    unchanged: number;
    written: boolean;
}

export interface SecurityRemoved {
    id: number;
    kind: "user" | "role" | "policy" | "rule";
    removed: boolean;
}

export interface SessionEvent {
    agent: string;
    epoch: number;
    node: string | null;
    opened_at: string | null;
    peer: string | null;
}

export interface SessionRemoved {
    agent: string;
    removed: boolean;
}

export interface SharedSettings {
    manager_version: string | null;
    node: string;
    omitted_scripts: string[];
    scripts: Record<string, string>;
    sections: Record<string, string>;
}

export interface SsoAuthorization {
    authorization_url: string;
    state: string;
}

export interface SsoMethod {
    name: string;
}

export interface SsoToken {
    index: number;
    token: string;
    user: string;
}

export interface StagingPlan {
    canary: number;
    finish_within_seconds: number;
    max_in_flight: number;
    report_within_seconds: number;
    soak_seconds: number;
    stop_after_failures: number | string;
}

export interface StateHash {
    index: number;
    node_id: number;
    sha256: string;
}

export interface TargetCount {
    agents: number;
    name: string | null;
}

export interface Task {
    agent_id?: string;
    command?: "upgrade" | "upgrade_custom";
    create_time?: string;
    error_message?: string;
    last_update_time?: string;
    module?: string;
    node?: string;
    status?: string;
    task_id: number;
}

export interface Token {
    token: string;
}

export interface UpdateCheck {
    current_version: string;
    last_available_major: Anything;
    last_available_minor: Anything;
    last_available_patch: Anything;
    last_check_date: string;
    update_check: boolean;
    uuid: string;
}

export interface UpgradeResult {
    agent: string;
    command: "upgrade" | "upgrade_custom";
    create_time: string;
    error_msg?: string;
    message: string;
    module: string;
    node?: string;
    status: string;
    task_id: number;
    update_time: string;
}

export interface UpgradeTask {
    agent: string;
    task_id: number;
}

export interface User {
    allow_run_as?: boolean;
    id?: number;
    roles?: number[];
    username?: string;
}

export interface Verdict {
    status: string;
}

export interface VersionFile {
    bytes: number;
    path: string;
}

export interface WaitingAgents {
    agents: number;
    first_agents: string[];
    groups: string[];
    opens_at: string | null;
}

export interface WatchEnd {
    reason: "token_expired" | "token_revoked" | "node_stops" | "unavailable";
}

export type WatchEvent = { data: WatchRevision; event: "start" } | { data: WatchRevision; event: "gap" } | { data: WatchEnd; event: "end" } | { data: AgentRemoved | AgentEvent; event: "agent" } | { data: SessionRemoved | SessionEvent; event: "session" } | { data: DeliveryEvent; event: "delivery" } | { data: CommandRemoved | Command; event: "command" } | { data: GroupRemoved | Group; event: "group" } | { data: NodeRemoved | NodeEvent; event: "node" } | { data: SecurityRemoved | SecurityEvent; event: "security" };

export interface WatchRevision {
    revision: number;
}

export interface WindowWait {
    agents: number;
    deadline: string;
    sets: WaitingAgents[];
}

/** JSON response of each operation. */
export interface Responses {
    "GET /": { data: Api; error: number };
    "PUT /active-response": { data: { affected_items: string[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "DELETE /agents": { data: { affected_items: string[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /agents": { data: { affected_items: Agent[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "POST /agents": { data: AgentKey; error: number };
    "DELETE /agents/enrollment-tokens": { data: { affected_items: string[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /agents/enrollment-tokens": { data: { affected_items: EnrollmentToken[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "POST /agents/enrollment-tokens": { data: NewEnrollmentToken; error: number };
    "DELETE /agents/enrollment-tokens/{token_id}": Confirmation;
    "DELETE /agents/group": { data: { affected_items: string[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "PUT /agents/group": { data: { affected_items: string[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "PUT /agents/group/{group_id}/restart": { data: { affected_items: string[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "POST /agents/insert": { data: AgentKey; error: number };
    "POST /agents/insert/quick": { data: AgentKey; error: number };
    "GET /agents/no_group": { data: { affected_items: Agent[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "PUT /agents/node/{node_id}/restart": { data: { affected_items: string[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /agents/outdated": { data: { affected_items: Agent[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "PUT /agents/reconnect": { data: { affected_items: string[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "PUT /agents/restart": { data: { affected_items: string[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /agents/stats/distinct": { data: { affected_items: AgentCombination[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /agents/summary": { data: AgentSummary; error: number };
    "GET /agents/summary/os": { data: { affected_items: string[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /agents/summary/status": { data: AgentStatusSummary; error: number };
    "GET /agents/uninstall": Confirmation;
    "PUT /agents/upgrade": { data: { affected_items: UpgradeTask[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "PUT /agents/upgrade_custom": { data: { affected_items: UpgradeTask[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /agents/upgrade_result": { data: { affected_items: UpgradeResult[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /agents/{agent_id}/config/{component}/{configuration}": { data: Anything; error: number };
    "GET /agents/{agent_id}/daemons/stats": { data: { affected_items: Anything[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "DELETE /agents/{agent_id}/group": { data: { affected_items: string[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /agents/{agent_id}/group/is_sync": { data: { affected_items: AgentSync[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "DELETE /agents/{agent_id}/group/{group_id}": Confirmation;
    "PUT /agents/{agent_id}/group/{group_id}": { data: { affected_items: string[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /agents/{agent_id}/key": { data: { affected_items: AgentKey[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "PUT /agents/{agent_id}/restart": { data: { affected_items: string[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /agents/{agent_id}/stats/{component}": { data: { affected_items: Anything[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "DELETE /ciscat": never;
    "GET /ciscat": never;
    "POST /ciscat": never;
    "PUT /ciscat": never;
    "DELETE /ciscat/{rest}": never;
    "GET /ciscat/{rest}": never;
    "POST /ciscat/{rest}": never;
    "PUT /ciscat/{rest}": never;
    "PUT /cluster/analysisd/reload": { data: { affected_items: { msg: string; name: string }[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /cluster/api/config": { data: { affected_items: ApiConfiguration[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /cluster/configuration/validation": { data: { affected_items: NodeValidation[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /cluster/healthcheck": { data: { affected_items: NodeHealth[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /cluster/local/config": { data: { affected_items: LocalConfiguration[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /cluster/local/info": { data: { affected_items: LocalNode[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /cluster/nodes": { data: { affected_items: ClusterNode[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "PUT /cluster/restart": { data: { affected_items: string[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /cluster/ruleset/synchronization": { data: { affected_items: NodeSync[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /cluster/status": { data: ClusterStatus; error: number };
    "GET /cluster/{node_id}/configuration": { data: { affected_items: Anything[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "PUT /cluster/{node_id}/configuration": { data: { affected_items: string[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /cluster/{node_id}/configuration/{component}/{configuration}": { data: { affected_items: Anything[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /cluster/{node_id}/daemons/stats": { data: { affected_items: Anything[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /cluster/{node_id}/info": { data: { affected_items: NodeInfo[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /cluster/{node_id}/logs": { data: { affected_items: LogLine[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /cluster/{node_id}/logs/summary": { data: { affected_items: LogCounts[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /cluster/{node_id}/stats": { data: { affected_items: Anything[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /cluster/{node_id}/stats/analysisd": { data: { affected_items: Anything[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /cluster/{node_id}/stats/hourly": { data: { affected_items: Anything[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /cluster/{node_id}/stats/remoted": { data: { affected_items: Anything[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /cluster/{node_id}/stats/weekly": { data: { affected_items: Anything[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /cluster/{node_id}/status": { data: { affected_items: NodeDaemons[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "DELETE /decoders": never;
    "GET /decoders": never;
    "POST /decoders": never;
    "PUT /decoders": never;
    "DELETE /decoders/files/{filename}": RulesetUpload;
    "GET /decoders/files/{filename}": { data: { affected_items: unknown[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "PUT /decoders/files/{filename}": RulesetUpload;
    "DELETE /decoders/{rest}": never;
    "GET /decoders/{rest}": never;
    "POST /decoders/{rest}": never;
    "PUT /decoders/{rest}": never;
    "GET /docs": never;
    "DELETE /events": never;
    "GET /events": never;
    "POST /events": never;
    "PUT /events": never;
    "DELETE /events/{rest}": never;
    "GET /events/{rest}": never;
    "POST /events/{rest}": never;
    "PUT /events/{rest}": never;
    "DELETE /groups": { data: { affected_items: string[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /groups": { data: { affected_items: Group[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "POST /groups": Confirmation;
    "GET /groups/{group_id}/agents": { data: { affected_items: Agent[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /groups/{group_id}/configuration": { data: GroupConfiguration; error: number };
    "PUT /groups/{group_id}/configuration": Confirmation;
    "GET /groups/{group_id}/files": { data: { affected_items: GroupFile[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /groups/{group_id}/files/{file_name}": { data: GroupConfiguration | unknown; error: number };
    "GET /healthz": Verdict;
    "DELETE /lists": never;
    "GET /lists": never;
    "POST /lists": never;
    "PUT /lists": never;
    "DELETE /lists/files/{filename}": RulesetUpload;
    "GET /lists/files/{filename}": { data: { affected_items: unknown[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "PUT /lists/files/{filename}": RulesetUpload;
    "DELETE /lists/{rest}": never;
    "GET /lists/{rest}": never;
    "POST /lists/{rest}": never;
    "PUT /lists/{rest}": never;
    "DELETE /logtest": never;
    "GET /logtest": never;
    "POST /logtest": never;
    "PUT /logtest": never;
    "DELETE /logtest/{rest}": never;
    "GET /logtest/{rest}": never;
    "POST /logtest/{rest}": never;
    "PUT /logtest/{rest}": never;
    "PUT /manager/analysisd/reload": { data: { affected_items: Anything[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /manager/api/config": { data: { affected_items: ApiConfiguration[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /manager/configuration": { data: { affected_items: Anything[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "PUT /manager/configuration": { data: { affected_items: string[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /manager/configuration/validation": { data: { affected_items: NodeValidation[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /manager/configuration/{component}/{configuration}": { data: { affected_items: Anything[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /manager/daemons/stats": { data: { affected_items: Anything[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /manager/info": { data: { affected_items: NodeInfo[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /manager/logs": { data: { affected_items: LogLine[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /manager/logs/summary": { data: { affected_items: LogCounts[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "PUT /manager/restart": { data: { affected_items: string[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /manager/stats": { data: { affected_items: Anything[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /manager/stats/analysisd": { data: { affected_items: Anything[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /manager/stats/hourly": { data: { affected_items: Anything[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /manager/stats/remoted": { data: { affected_items: Anything[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /manager/stats/weekly": { data: { affected_items: Anything[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /manager/status": { data: { affected_items: NodeDaemons[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /manager/version/check": { data: UpdateCheck; error: number };
    "GET /metrics": never;
    "DELETE /mitre": never;
    "GET /mitre": never;
    "POST /mitre": never;
    "PUT /mitre": never;
    "DELETE /mitre/{rest}": never;
    "GET /mitre/{rest}": never;
    "POST /mitre/{rest}": never;
    "PUT /mitre/{rest}": never;
    "GET /openapi.json": Anything;
    "GET /overview/agents": { data: AgentOverview; error: number };
    "GET /readyz": Verdict;
    "GET /readyz/agents": Verdict;
    "DELETE /rootcheck": never;
    "GET /rootcheck": never;
    "POST /rootcheck": never;
    "PUT /rootcheck": { data: { affected_items: string[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "DELETE /rootcheck/{rest}": never;
    "GET /rootcheck/{rest}": never;
    "POST /rootcheck/{rest}": never;
    "PUT /rootcheck/{rest}": never;
    "DELETE /rules": never;
    "GET /rules": never;
    "POST /rules": never;
    "PUT /rules": never;
    "DELETE /rules/files/{filename}": RulesetUpload;
    "GET /rules/files/{filename}": { data: { affected_items: unknown[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "PUT /rules/files/{filename}": RulesetUpload;
    "DELETE /rules/{rest}": never;
    "GET /rules/{rest}": never;
    "POST /rules/{rest}": never;
    "PUT /rules/{rest}": never;
    "DELETE /sca": never;
    "GET /sca": never;
    "POST /sca": never;
    "PUT /sca": never;
    "DELETE /sca/{rest}": never;
    "GET /sca/{rest}": never;
    "POST /sca/{rest}": never;
    "PUT /sca/{rest}": never;
    "GET /security/actions": { data: Actions; error: number };
    "DELETE /security/config": Confirmation;
    "GET /security/config": { data: SecurityConfiguration; error: number };
    "PUT /security/config": Confirmation;
    "DELETE /security/policies": { data: { affected_items: Policy[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /security/policies": { data: { affected_items: Policy[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "POST /security/policies": { data: { affected_items: Policy[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "PUT /security/policies/{policy_id}": { data: { affected_items: Policy[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /security/resources": { data: Resources; error: number };
    "DELETE /security/roles": { data: { affected_items: Role[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /security/roles": { data: { affected_items: Role[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "POST /security/roles": { data: { affected_items: Role[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "PUT /security/roles/{role_id}": { data: { affected_items: Role[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "DELETE /security/roles/{role_id}/policies": { data: { affected_items: Role[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "POST /security/roles/{role_id}/policies": { data: { affected_items: Role[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "DELETE /security/roles/{role_id}/rules": { data: { affected_items: Role[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "POST /security/roles/{role_id}/rules": { data: { affected_items: Role[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "DELETE /security/rules": { data: { affected_items: Rule[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /security/rules": { data: { affected_items: Rule[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "POST /security/rules": { data: { affected_items: Rule[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "PUT /security/rules/{rule_id}": { data: { affected_items: Rule[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "DELETE /security/user/authenticate": Confirmation;
    "GET /security/user/authenticate": { data: Token; error: number };
    "POST /security/user/authenticate": { data: Token; error: number };
    "POST /security/user/authenticate/run_as": { data: Token; error: number };
    "PUT /security/user/revoke": Confirmation;
    "DELETE /security/users": { data: { affected_items: User[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /security/users": { data: { affected_items: User[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "POST /security/users": { data: { affected_items: User[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /security/users/me": { data: { affected_items: Me[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /security/users/me/policies": MyPolicies;
    "PUT /security/users/{user_id}": { data: { affected_items: User[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "DELETE /security/users/{user_id}/roles": { data: { affected_items: User[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "POST /security/users/{user_id}/roles": { data: { affected_items: User[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "PUT /security/users/{user_id}/run_as": { data: { affected_items: User[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "DELETE /syscheck": never;
    "GET /syscheck": never;
    "POST /syscheck": never;
    "PUT /syscheck": { data: { affected_items: string[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "DELETE /syscheck/{rest}": never;
    "GET /syscheck/{rest}": never;
    "POST /syscheck/{rest}": never;
    "PUT /syscheck/{rest}": never;
    "DELETE /syscollector": never;
    "GET /syscollector": never;
    "POST /syscollector": never;
    "PUT /syscollector": never;
    "DELETE /syscollector/{rest}": never;
    "GET /syscollector/{rest}": never;
    "POST /syscollector/{rest}": never;
    "PUT /syscollector/{rest}": never;
    "GET /tasks/status": { data: { affected_items: Task[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "POST /v1/agent-conf/check": ConfigurationFindings;
    "GET /v1/agents/add-command": AddCommand;
    "GET /v1/agents/labels": LabelCounts;
    "PUT /v1/agents/reenrollment": { data: { affected_items: string[]; failed_items: Failure[]; total_affected_items: number; total_failed_items: number }; error: number; message: string };
    "GET /v1/agents/retention": RetentionPolicies;
    "DELETE /v1/agents/retention/{group_id}": Confirmation;
    "GET /v1/agents/retention/{group_id}": RetentionPreview;
    "PUT /v1/agents/retention/{group_id}": RetentionPreview | Confirmation;
    "POST /v1/agents/retention/{group_id}/confirm": Confirmation;
    "GET /v1/agents/{agent_id}/deliveries": AgentDeliveries;
    "GET /v1/agents/{agent_id}/group-files": AgentGroupFiles;
    "GET /v1/agents/{agent_id}/history": AgentHistory;
    "PUT /v1/agents/{agent_id}/name": Confirmation;
    "GET /v1/api-keys": ApiKeys;
    "POST /v1/api-keys": CreatedApiKey;
    "DELETE /v1/api-keys/{key_id}": Confirmation;
    "GET /v1/audit": Audit;
    "GET /v1/audit/chain": AuditChain;
    "GET /v1/audit/retention": AuditRetention;
    "PUT /v1/audit/retention": Confirmation;
    "GET /v1/cluster": Cluster;
    "GET /v1/cluster/authority": AuthorityProof;
    "GET /v1/cluster/diagnostics": Diagnostics;
    "GET /v1/cluster/history": ClusterHistory;
    "GET /v1/cluster/impact": FailureImpact;
    "POST /v1/cluster/join": JoinProgress;
    "GET /v1/cluster/join-tokens": JoinTokens;
    "POST /v1/cluster/join-tokens": CreatedJoinToken;
    "PUT /v1/cluster/leader": Members;
    "GET /v1/cluster/members": Members;
    "DELETE /v1/cluster/members/{node_id}": Members;
    "PUT /v1/cluster/members/{node_id}": Members;
    "DELETE /v1/cluster/members/{node_id}/draining": Confirmation;
    "PUT /v1/cluster/members/{node_id}/draining": Confirmation;
    "GET /v1/cluster/members/{node_id}/shared-settings": SharedSettings;
    "PUT /v1/cluster/members/{node_id}/vote": Members;
    "POST /v1/cluster/node-certificate": NodeCertificate;
    "PUT /v1/cluster/rebalance": Confirmation;
    "POST /v1/cluster/signing-key": Confirmation;
    "GET /v1/cluster/snapshot": never;
    "GET /v1/cluster/state": StateHash;
    "GET /v1/commands": Commands;
    "POST /v1/commands": CommandIssued | CommandDryRun;
    "GET /v1/commands/{command_id}": CommandDeliveries;
    "GET /v1/commands/{command_id}/progress": CommandProgress;
    "POST /v1/commands/{command_id}/retry": CommandIssued | CommandDryRun;
    "POST /v1/commands/{command_id}/{steering}": Confirmation;
    "POST /v1/config/apply": ConfigApplied;
    "GET /v1/config/export": never;
    "POST /v1/config/plan": ConfigPlan;
    "GET /v1/export/client-keys": never;
    "GET /v1/export/group-files": never;
    "GET /v1/group-changes": GroupChanges;
    "GET /v1/group-changes/{change}/previous/{group_id}/{path}": never;
    "POST /v1/group-changes/{change}/undo": Confirmation;
    "GET /v1/group-rules": GroupRules;
    "GET /v1/group-staging": GroupStagingList;
    "DELETE /v1/groups/{group_id}/files/{path}": Confirmation;
    "PUT /v1/groups/{group_id}/files/{path}": Confirmation;
    "DELETE /v1/groups/{group_id}/rule": Confirmation;
    "GET /v1/groups/{group_id}/rule": GroupRuleStatus;
    "PUT /v1/groups/{group_id}/rule": Confirmation;
    "GET /v1/groups/{group_id}/rule/preview": GroupRulePreview;
    "GET /v1/groups/{group_id}/staging": GroupStaging;
    "PUT /v1/groups/{group_id}/staging": Confirmation;
    "DELETE /v1/groups/{group_id}/versions": Confirmation;
    "GET /v1/groups/{group_id}/versions": GroupVersions;
    "POST /v1/groups/{group_id}/versions": GroupVersionResult;
    "GET /v1/groups/{group_id}/versions/{version_id}": GroupVersionFiles;
    "GET /v1/groups/{group_id}/versions/{version_id}/diff": GroupDiff;
    "GET /v1/groups/{group_id}/versions/{version_id}/files/{path}": never;
    "POST /v1/groups/{group_id}/versions/{version_id}/restore": GroupVersionResult;
    "DELETE /v1/groups/{group_id}/windows": Confirmation;
    "PUT /v1/groups/{group_id}/windows": Confirmation;
    "GET /v1/history": FleetHistory;
    "POST /v1/import/agents": AgentImport;
    "POST /v1/import/security": SecurityImport;
    "DELETE /v1/imports/{import}": Confirmation;
    "POST /v1/imports/{import}": ImportCommit;
    "GET /v1/login": LoginMethods;
    "POST /v1/login/sso/finish": SsoToken;
    "POST /v1/login/sso/start": SsoAuthorization;
    "GET /v1/maintenance-windows": MaintenanceWindows;
    "GET /v1/notifications": Notifications;
    "PUT /v1/password": Confirmation;
    "GET /v1/problems": Problems;
    "GET /v1/ruleset": Ruleset;
    "POST /v1/ruleset/changes": RulesetChange;
    "GET /v1/ruleset/changes/{change}": RulesetChange;
    "GET /v1/ruleset/files/{path}": never;
    "POST /v1/ruleset/parts": Confirmation;
    "GET /v1/security/config": OwnSecurityConfiguration;
    "PUT /v1/security/config": Confirmation;
    "DELETE /v1/token": Confirmation;
    "POST /v1/token": RenewedToken;
    "GET /v1/watch": never;
}

/** Query parameters of the operations below `/v1` that have any. */
export interface Queries {
    "GET /v1/agents/add-command": { system: "debian" | "rhel" | "macos" | "windows"; groups?: string[] | undefined; name?: string | undefined; addresses?: string[] | undefined; include_password?: boolean | undefined };
    "GET /v1/agents/labels": { contains?: string | undefined; offset?: number | undefined; limit?: number | undefined };
    "PUT /v1/agents/reenrollment": { agents_list: string[]; valid_for?: string | undefined; address?: string | undefined };
    "GET /v1/agents/retention/{group_id}": { offset?: number | undefined; limit?: number | undefined };
    "PUT /v1/agents/retention/{group_id}": { dry_run?: boolean | undefined; offset?: number | undefined; limit?: number | undefined };
    "GET /v1/agents/{agent_id}/deliveries": { offset?: number | undefined; limit?: number | undefined };
    "GET /v1/agents/{agent_id}/history": { at?: string | undefined };
    "GET /v1/audit": { user?: string | undefined; since?: string | undefined; until?: string | undefined; object?: string | undefined; action?: string[] | undefined; result?: ("done" | "partial" | "refused" | "unchanged" | "unknown" | "failed" | "cancelled")[] | undefined; selector?: "all" | "list" | "group" | "node" | "filter" | undefined; address?: string | undefined; offset?: number | undefined; limit?: number | undefined };
    "GET /v1/audit/chain": { after?: number | undefined };
    "PUT /v1/cluster/leader": { from?: number | undefined; to?: number | undefined };
    "DELETE /v1/cluster/members/{node_id}": { set_at?: number | undefined; discard_events?: boolean | undefined };
    "PUT /v1/cluster/members/{node_id}": { peer_address: string; set_at?: number | undefined };
    "PUT /v1/cluster/members/{node_id}/vote": { instead_of?: number | undefined; set_at?: number | undefined; discard_events?: boolean | undefined };
    "GET /v1/commands": { kind?: "restart" | "reconnect" | "active_response" | "upgrade" | "configuration" | undefined; finished?: boolean | undefined; triggered?: boolean | undefined; offset?: number | undefined; limit?: number | undefined };
    "POST /v1/commands": { dry_run?: boolean | undefined };
    "GET /v1/commands/{command_id}": { stage?: ("queued" | "sent" | "acknowledged" | "confirmed" | "failed" | "unproven" | "expired" | "cancelled" | "written" | "held")[] | undefined; agents_list?: string[] | undefined; offset?: number | undefined; limit?: number | undefined };
    "POST /v1/commands/{command_id}/retry": { dry_run?: boolean | undefined; cancelled?: boolean | undefined; offline?: "fail" | "wait" | undefined; override_windows?: boolean | undefined };
    "GET /v1/config/export": { only?: ("groups" | "policies" | "roles" | "retention" | "ruleset")[] | undefined; secrets?: boolean | undefined };
    "GET /v1/group-changes": { group?: string | undefined; offset?: number | undefined; limit?: number | undefined };
    "PUT /v1/groups/{group_id}/files/{path}": { keep?: boolean | undefined; import?: string | undefined; part?: number | undefined };
    "GET /v1/groups/{group_id}/rule/preview": { rule?: string | undefined; offset?: number | undefined; limit?: number | undefined };
    "GET /v1/groups/{group_id}/versions": { offset?: number | undefined; limit?: number | undefined };
    "POST /v1/groups/{group_id}/versions": { dry_run?: boolean | undefined };
    "GET /v1/groups/{group_id}/versions/{version_id}/diff": { against?: number | undefined; mask?: boolean | undefined };
    "POST /v1/groups/{group_id}/versions/{version_id}/restore": { dry_run?: boolean | undefined };
    "GET /v1/history": { range?: "1h" | "24h" | "30d" | undefined };
    "POST /v1/import/agents": { import?: string | undefined; part?: number | undefined };
    "POST /v1/import/security": { import?: string | undefined; part?: number | undefined };
    "POST /v1/imports/{import}": { parts: number };
    "GET /v1/notifications": { offset?: number | undefined; limit?: number | undefined };
    "GET /v1/problems": { offset?: number | undefined; limit?: number | undefined };
    "POST /v1/ruleset/changes": { import?: string | undefined; parts?: number | undefined };
    "POST /v1/ruleset/parts": { import: string; part: number };
    "GET /v1/watch": { from?: number | undefined; kinds?: ("agent" | "session" | "delivery" | "command" | "group" | "node" | "security")[] | undefined; groups?: string[] | undefined; agents?: string[] | undefined };
}
