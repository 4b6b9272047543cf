/** Health of the cluster, and the words for it. */

import { isLost, type Member, memberName } from "./members";

export interface Health {
    /** `electing` becomes `no majority` if no leader appears. `unreachable`: no node responds to the browser. */
    state: "unknown" | "ready" | "electing" | "no majority" | "unreachable";
    /** Empty before the login, and if the user may not read them. */
    members: Member[];
    /** Whether a change of the members is in progress. */
    changing: boolean;
    /** Without a leader: time of the newest change that the node in use knows. */
    dataFrom?: string | undefined;
    /** Without a leader: numbers of the addresses of nodes, and of those that respond. */
    addresses?: { all: number; responding: number };
}

/** Numbers of the voters, and of those that run. */
export interface Votes {
    all: number;
    running: number;
}

export function isLeaderless({ state }: Health): boolean {
    return state === "electing" || state === "no majority";
}

/** Counts the voters. Learners do not help to reach a majority. */
export function votes(members: Member[]): Votes {
    const voters = members.filter((member) => member.voter);
    return { all: voters.length, running: voters.filter((member) => member.responds ?? !isLost(member)).length };
}

/** Returns how many more voters may fail. It is negative without a majority. */
export function spare({ all, running }: Votes): number {
    return running - (Math.floor(all / 2) + 1);
}

function word(number: number): string {
    return ["no", "one", "two", "three"][number] ?? String(number);
}

function share({ all, running }: Votes): string {
    return `${running} of ${all} ${all === 1 ? "node" : "nodes"}`;
}

export function survives(counted: Votes): string {
    const number = Math.max(0, spare(counted));
    if (number === 0 && counted.running < counted.all) return "survives no further failure";
    return `survives ${word(number)} ${number > 1 ? "failures" : "failure"}`;
}

/** Before the login, only the addresses are known. One address may be that of a balancer, and says nothing. */
function knownVotes({ members, addresses }: Health): Votes | undefined {
    if (members.length > 0) return votes(members);
    return addresses && addresses.all > 1 ? { all: addresses.all, running: Math.min(addresses.all, addresses.responding) } : undefined;
}

/** Returns why a list with this number of problems may lack some. `isCurrent`: its last refresh has reached a leader. */
export function doubt(health: Health, isCurrent: boolean, listed: number): string | undefined {
    if (health.state === "unknown") return "The cluster is not checked yet.";
    if (health.state === "unreachable") return "No node responds, so new problems are unknown.";
    if (isLeaderless(health)) return "Without a leader, the cluster accepts no changes and finds no new problems.";
    if (!isCurrent) return "The list of problems may be out of date.";
    // A node is listed only after its lease has ended.
    const { all, running } = votes(health.members);
    return listed === 0 && running < all ? "A node does not respond." : undefined;
}

export interface Summary {
    tone: "good" | "warn" | "bad" | "idle";
    nodes: string;
    consequence: string;
}

/** Returns the health in a few words, such as `3 of 3 nodes` and `survives one failure`. */
export function summary(health: Health): Summary {
    const counted = knownVotes(health);
    switch (health.state) {
        case "unknown":
            return { tone: "idle", nodes: "Cluster", consequence: "not checked yet" };
        case "unreachable":
            return { tone: "bad", nodes: "No node responds", consequence: "the data is stale" };
        case "electing":
            return { tone: "warn", nodes: "No leader", consequence: "changes wait" };
        case "no majority": {
            const nodes = counted ? `${share(counted)} ${counted.running === 1 ? "runs" : "run"}` : "No majority";
            return { tone: "bad", nodes, consequence: "changes are impossible" };
        }
        case "ready": {
            if (!counted) return { tone: "good", nodes: "The cluster runs", consequence: "changes are possible" };
            const tone = counted.running < counted.all ? "warn" : spare(counted) > 0 ? "good" : "idle";
            return { tone, nodes: share(counted), consequence: survives(counted) };
        }
    }
}

/** Returns what an operator does to get the majority back. */
export function nextStep(health: Health): string {
    const counted = knownVotes(health);
    if (counted && spare(counted) >= 0) {
        return "Enough nodes run, but they elect no leader. Check the network between their peer addresses, and their logs.";
    }
    const names = health.members.filter((member) => member.voter && !member.responds).map(memberName);
    const others = names.length > 0 ? names.join(", ") : "the other nodes";
    const needed = counted ? -spare(counted) : 0;
    const which = needed === 0 || needed === names.length ? others : `${word(needed)} of ${others}`;
    return `Start ${which}. If they already run, repair the network between the nodes.`;
}

/** Returns what the removal of a member does to the fault tolerance. */
export function afterRemoval(members: Member[], removed: Member): string {
    const before = votes(members);
    if (!removed.voter) return `It has no vote, so the cluster still ${survives(before)}.`;
    const after = votes(members.filter((member) => member.node_id !== removed.node_id));
    if (spare(after) < 0) return `Only ${share(after)} would run, which is no majority. The leader refuses this.`;
    if (spare(after) < spare(before)) {
        return `The cluster loses fault tolerance: now it ${survives(before)}, but with ${share(after)} it ${survives(after)}.`;
    }
    return `With ${share(after)}, the cluster ${survives(after)}.`;
}
