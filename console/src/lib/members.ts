/** State of a node in one word. */

import type { ClusterMember } from "../api/schema";

/** Time without contact to the leader after which a node counts as lost. */
const LOST_AFTER = 5_000;

export function memberState(member: ClusterMember, hasLeader: boolean): string {
    if (hasLeader && isLost(member)) return "lost";
    if (member.leader) return "leader";
    if (member.draining_since) return "draining";
    return member.voter ? "follower" : "learner";
}

/** Whether the leader has not heard of the node, or its lease has ended. */
export function isLost(member: ClusterMember): boolean {
    if (member.leader) return false;
    return member.last_contact_ms === null ? member.lease_until === null : member.last_contact_ms > LOST_AFTER;
}
