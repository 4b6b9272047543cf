/** State of a node in one word. */

import type { ClusterMember } from "../api/schema";

export interface Member extends ClusterMember {
    /** Whether the node responds to the browser. Known only while no leader reports the members. */
    responds?: boolean;
}

/** Time without contact to the leader after which a node counts as lost. */
const LOST_AFTER = 5_000;

export function memberState(member: Member, hasLeader: boolean): string {
    if (!hasLeader) return member.responds ? "reachable" : "unreachable";
    if (isLost(member)) return "unreachable";
    if (member.restarting) return "restarting";
    if (member.leader) return "leader";
    if (member.draining_since && !member.witness) return "draining";
    return member.voter ? "follower" : "learner";
}

/** Whether the leader has not heard of the node, or its lease has ended. */
export function isLost(member: ClusterMember): boolean {
    if (member.leader) return false;
    return member.last_contact_ms === null ? !member.lease_until : member.last_contact_ms > LOST_AFTER;
}

export function memberName(member: ClusterMember): string {
    return member.name ?? `node ${member.node_id}`;
}

/** Returns a member without what only a leader knows. These values are wrong as soon as the leader is gone. */
export function withoutLeader(member: ClusterMember, responds: boolean): Member {
    return { ...member, leader: false, lag: null, last_contact_ms: null, responds };
}
