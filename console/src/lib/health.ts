/** Health of the cluster, and the words for it. */

import { faults, isLost, type Member, memberName, verdict } from "./members";
import { plural } from "./time";

export interface Health {
    /** `electing` becomes `no quorum` if no leader appears. `unreachable`: no node responds to the browser. */
    state: "unknown" | "ready" | "electing" | "no quorum" | "unreachable";
    /** Empty before the login, and if the user may not read them. */
    members: Member[];
    /** Whether a change of the members is in progress. */
    changing: boolean;
    /** Without a leader: time of the newest change that the node in use knows. */
    dataFrom?: string | undefined;
    /** Without a leader: numbers of the addresses of nodes, and of those that respond. */
    addresses?: { all: number; responding: number };
}

/** Numbers of the voters, of those that run, and of the running ones that the server reports as impaired. */
export interface Votes {
    all: number;
    running: number;
    impaired?: number;
}

export function isLeaderless({ state }: Health): boolean {
    return state === "electing" || state === "no quorum";
}

/** Counts the voters. Learners do not help to reach a majority. */
export function votes(members: Member[]): Votes {
    const voters = members.filter((member) => member.voter);
    const running = voters.filter((member) => member.responds ?? !isLost(member));
    const impaired = running.filter((member) => member.impairment);
    return { all: voters.length, running: running.length, impaired: impaired.length };
}

/** Returns how many more voters may fail. It is negative without a majority. */
export function spare({ all, running, impaired = 0 }: Votes): number {
    const extra = running - (Math.floor(all / 2) + 1);
    return extra < 0 ? extra : Math.max(0, extra - impaired);
}

function word(number: number): string {
    return ["no", "one", "two", "three"][number] ?? String(number);
}

function share({ all, running }: Votes): string {
    return `${running} of ${plural(all, "node")}`;
}

/** Returns the fault tolerance. `verb` makes it the end of a sentence about the cluster. */
export function tolerance(counted: Votes, verb = "has "): string {
    return spare(counted) > 0 ? `tolerates ${plural(spare(counted), "failure")}` : `${verb}no fault tolerance`;
}

/** Before the login, only the addresses are known. One address may be that of a balancer, and says nothing. */
function knownVotes({ members, addresses }: Health): Votes | undefined {
    if (members.length > 0) return votes(members);
    return addresses && addresses.all > 1 ? { all: addresses.all, running: Math.min(addresses.all, addresses.responding) } : undefined;
}

/** Returns why a list with this number of problems may lack some. `isCurrent`: its last refresh has reached a leader. */
export function doubt(health: Health, isCurrent: boolean, listed: number): string | undefined {
    if (health.state === "unknown") return "The cluster's health has not been checked yet.";
    if (health.state === "unreachable") return "No node is responding, so there may be new problems.";
    if (isLeaderless(health)) return "Without a leader, the cluster cannot accept changes or detect new problems.";
    if (!isCurrent) return "The list of problems may be out of date.";
    // A node is listed only after its lease has ended.
    const { all, running } = votes(health.members);
    return listed === 0 && running < all ? "A node is not responding." : undefined;
}

export interface Summary {
    tone: "good" | "warn" | "bad" | "idle";
    nodes: string;
    consequence: string;
}

/** Returns the health in a few words, such as `3 of 3 nodes` and `tolerates 1 failure`. */
export function summary(health: Health): Summary {
    const counted = knownVotes(health);
    switch (health.state) {
        case "unknown":
            return { tone: "idle", nodes: "Cluster", consequence: "not checked yet" };
        case "unreachable":
            return { tone: "bad", nodes: "Cluster unreachable", consequence: "data is stale" };
        case "electing":
            return { tone: "warn", nodes: "No leader", consequence: "changes are on hold" };
        case "no quorum":
            return { tone: "bad", nodes: counted ? `No quorum (${share(counted)} up)` : "No quorum", consequence: "changes are blocked" };
        case "ready": {
            if (!counted) return { tone: "good", nodes: "Cluster is up", consequence: "accepting changes" };
            const unhealthy = health.members.filter((member) => verdict(member) === "unhealthy").length;
            const tone = counted.running < counted.all || counted.impaired || unhealthy > 0 ? "warn" : spare(counted) > 0 ? "good" : "idle";
            const warning = unhealthy > 0 ? `, ${plural(unhealthy, "node")} unhealthy` : "";
            return { tone, nodes: share(counted), consequence: tolerance(counted, "") + warning };
        }
    }
}

/** Causes that only repeat that a node or the leader is missing. */
const OUTAGE_EFFECTS = ["no_report", "no_leader", "reads_fail", "catching_up"];

/** Returns what an operator does to get the majority back. */
export function nextStep(health: Health): string {
    const counted = knownVotes(health);
    const known = health.members.filter((member) => member.voter).flatMap((member) => faults(member, OUTAGE_EFFECTS));
    if (counted && spare(counted) >= 0) {
        const check = "the nodes' logs and the network between their peer addresses.";
        const advice = known.length > 0 ? `${known.join(" ")} Fix this first, then check ${check}` : `Check ${check}`;
        return `Enough nodes are up, but they cannot elect a leader. ${advice}`;
    }
    const names = health.members.filter((member) => member.voter && !member.responds).map(memberName);
    const others = names.length > 0 ? names.join(", ") : "the other nodes";
    const needed = counted ? -spare(counted) : 0;
    const which = needed === 0 || needed === names.length ? others : `${word(needed)} of ${others}`;
    return [`Start ${which}. If they are already running, check the network between the nodes.`, ...known].join(" ");
}

/** Returns what the removal of a member does to the fault tolerance. */
export function afterRemoval(members: Member[], removed: Member): string {
    const before = votes(members);
    if (!removed.voter) return `This node is a learner and does not vote, so the cluster still ${tolerance(before)}.`;
    const after = votes(members.filter((member) => member.node_id !== removed.node_id));
    if (spare(after) < 0) return `Only ${share(after)} would be up, which is not a quorum. The leader will refuse the removal.`;
    if (spare(after) < spare(before)) {
        return `This reduces fault tolerance: the cluster ${tolerance(before)} now, but with ${share(after)} it ${tolerance(after)}.`;
    }
    return `With ${share(after)}, the cluster ${tolerance(after)}.`;
}
