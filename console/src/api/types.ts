/** Objects of the API, with the fields that the console uses (`docs/reference/wazuh-api.md`, section 3). */

export interface Agent {
    id: string;
    name: string;
    ip?: string;
    registerIP?: string;
    status: string;
    status_code?: number;
    dateAdd?: string;
    node_name?: string;
    group_config_status?: string;
    group?: string[];
    lastKeepAlive?: string;
    version?: string;
    os?: { name?: string; platform?: string; version?: string; arch?: string; uname?: string };
    disconnection_time?: string;
}

export interface FailedItem {
    error: { code: number; message: string; remediation?: string };
    id: (string | number)[];
}

export interface Items<T> {
    data: { affected_items: T[]; total_affected_items: number; failed_items: FailedItem[]; total_failed_items: number };
    message: string;
    error: number;
}

export interface Group {
    name: string;
    count: number;
    mergedSum?: string;
    configSum?: string;
}

export interface Member {
    node_id: number;
    peer_address: string;
    voter: boolean;
    leader: boolean;
    lag: number | null;
    last_contact_ms: number | null;
    outdated?: boolean;
    name?: string;
    address?: string;
    version?: string;
    started_at?: string;
    lease_until?: string | null;
    draining_since?: string;
    active_agents?: number;
}

export interface Command {
    id: number;
    kind: string;
    active_response?: string;
    version?: string;
    selector: Record<string, unknown>;
    issuer: string | null;
    issued_at: string;
    send_before: string;
    state: string;
    stopped_by?: string;
    finished: boolean;
    rollout?: {
        max_in_flight: number | null;
        stop_after_failures: number | string | null;
        canary: number | null;
        not_before: string | null;
        offline: string;
    };
    in_flight?: number;
    failures?: number;
    deliveries: number;
    stages: Record<string, number>;
}

export interface Delivery {
    agent: string;
    stage: string;
    reason?: string;
    answer?: string;
    form?: string;
    sent_at?: string;
    attempts: number;
    since: string;
}

export interface AuditRecord {
    index: number;
    at: string;
    user: string;
    run_as: boolean;
    change: string;
    target: string;
    refused: string | null;
    /** Records of earlier versions do not have this field and the following ones. */
    action?: string;
    result?: "done" | "partial" | "refused" | "unchanged" | "unknown";
    address?: string | null;
    objects?: { kind: string; id: string | null; name: string | null; skipped: boolean }[];
    /** Ids of further agents, such as `040` or `042-500`. */
    more_agents?: string[];
    count?: number;
    sequence?: number;
}

/** The latest change of group files, or of the groups of agents. */
export interface GroupChange {
    /** Log index. The audit record of the change has the same one. */
    index: number;
    at: string;
    user?: string;
    /** Changed files, as `group/path`. */
    files: string[];
    /** Number of agents whose groups changed. */
    agents: number;
    joined: string[];
    left: string[];
    /** Whether the node still has what the change replaced. */
    undoable: boolean;
}

/** Problems of an agent that need a person. */
export interface AgentWarnings {
    key_conflict?: { since: string; last_refused_at: string; refused_peer: string };
    refused_files?: { part: string; sum: string };
}

export interface Transition {
    index: number;
    at: string;
    status: string;
    node: string | null;
    epoch: number;
    reason?: string;
}
