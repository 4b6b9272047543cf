/** State and health verdict of a node. */

import type { ClusterMember } from "../api/schema";

export interface Member extends ClusterMember {
    /** Whether the node responds to the browser or to its peers. Known only while no leader reports the members. */
    responds?: boolean;
}

/** Time without contact to the leader after which a node counts as lost. */
const LOST_AFTER = 5_000;

export function memberState(member: Member, hasLeader: boolean): string {
    if (!hasLeader) return member.responds ? "reachable" : "unreachable";
    if (isLost(member)) return "unreachable";
    if (member.restarting) return "restarting";
    if (member.leader) return "leader";
    return drainState(member) ?? (member.voter ? "follower" : "learner");
}

/** A witness keeps itself draining, but never has agents. */
export function drainState(member: ClusterMember): "draining" | "drained" | undefined {
    if (!member.draining_since || member.witness) return undefined;
    return member.connected_agents === 0 ? "drained" : "draining";
}

/** Whether the leader has not heard of the node, or its lease has ended. */
export function isLost(member: ClusterMember): boolean {
    if (member.leader) return false;
    return member.last_contact_ms === null ? !member.lease_until : member.last_contact_ms > LOST_AFTER;
}

/** Returns whether a node is down, and may have events that it could not report. Its removal has to discard them explicitly. */
export function mayHoldEvents(member: ClusterMember): boolean {
    return Boolean(member.name) && (!member.lease_until || isLost(member)) && !member.witness;
}

export function memberName(member: ClusterMember): string {
    return member.name ?? `node ${member.node_id}`;
}

export function nameIn(members: ClusterMember[], id: number): string {
    return members.find(({ node_id }) => node_id === id)?.name ?? `node ${id}`;
}

/** Whether the node has reported its health recently, and therefore runs. */
function hasReported({ health }: ClusterMember): boolean {
    return health !== undefined && health.voting !== "unknown";
}

/** Returns the node's health verdict in one word. */
export function verdict(member: ClusterMember): "healthy" | "degraded" | "unhealthy" | "unknown" {
    const { health } = member;
    if (!health || !hasReported(member)) return "unknown";
    if ([health.voting, health.clients, health.alerts].includes("failed")) return "unhealthy";
    return health.faults.length > 0 ? "degraded" : "healthy";
}

/** Returns a sentence for each cause in the verdict, except for the `ignored` causes. One cause can affect several duties. */
export function faults(member: ClusterMember, ignored: string[] = []): string[] {
    const all = member.health?.faults ?? [];
    return all
        .filter(({ cause }, index) => !ignored.includes(cause) && all.findIndex((other) => other.cause === cause) === index)
        .map(({ detail }) => `${memberName(member)} ${detail}.`);
}

/** Returns the floating addresses that the node's host has now. */
export function heldAddresses({ health }: ClusterMember): string[] {
    return (health?.floating_addresses ?? []).filter(({ held }) => held).map(({ address }) => address);
}

/** Returns a member without what only a leader knows. These values are wrong as soon as the leader is gone. */
export function withoutLeader(member: ClusterMember, responds: boolean): Member {
    return { ...member, leader: false, lag: null, last_contact_ms: null, responds: responds || hasReported(member) };
}
