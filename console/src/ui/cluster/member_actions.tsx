/** What an operator can do with one node. Each action asks first, and names its consequences. */

import { h } from "preact";
import { change, get } from "../../api/client";
import { can } from "../../api/permissions";
import { Problem } from "../../api/problem";
import { afterRemoval, tolerance, votes } from "../../lib/health";
import { isLost, mayHoldEvents, type Member, memberName } from "../../lib/members";
import { plural } from "../../lib/time";
import { ask, type Question } from "../kit/confirmation";
import { notify } from "../notices";
import { restart } from "./operations";

/** Returns the query with which a change applies only to the members for which the dialog has named the consequences. */
async function onlyFor(shown: Member[]): Promise<{ set_at: number }> {
    const { members, set_at } = await get("GET /v1/cluster/members");
    const seats = (list: Member[]) => list.map(({ node_id, voter }) => `${node_id} ${voter}`).sort().join();
    if (seats(members) !== seats(shown)) throw new Problem("Nothing was changed, because the membership has changed in the meantime. Cancel and review the current members.", 409);
    return { set_at };
}

/** The label of an action, its question, and the message after it. */
type Action = [label: string, question: Omit<Question, "action">, done: string];

export function start(...[label, question, done]: Action): void {
    ask({ ...question, action: label, run: () => question.run().then(() => notify(done)) });
}

/** Returns the action that drains a node, or that ends its draining. */
export function drainAction(member: Member): Action {
    const [name, path] = [memberName(member), { node_id: member.node_id }];
    if (member.draining_since) {
        return ["Stop draining", {
            title: `Let ${name} accept agents again?`,
            body: "Agents return when they next connect, or when you rebalance them.",
            run: () => change("DELETE /v1/cluster/members/{node_id}/draining", { path }),
        }, `${name} is accepting agents again.`];
    }
    return ["Drain", {
        title: `Drain ${name}?`,
        body: `This moves ${plural(member.connected_agents ?? 0, "agent")} to the other nodes, in batches. The node keeps its vote, but accepts no agents until you stop draining it.`,
        run: () => change("PUT /v1/cluster/members/{node_id}/draining", { path }),
    }, `${name} is being drained.`];
}

export function MemberActions(props: { member: Member; members: Member[] }): JSX.Element {
    const { member, members } = props;
    const name = memberName(member);
    const path = { node_id: member.node_id };
    const agents = plural(member.connected_agents ?? 0, "agent");
    const runs = !isLost(member);
    const discards = mayHoldEvents(member);
    const button = (...[label, question, done]: Action) => can("cluster:update_config")
        ? <button type="button" class={question.isDangerous ? "danger" : ""} aria-label={`${label}: ${name}`} onClick={() => start(label, question, done)}>{label}</button>
        : null;
    const withVote = votes(members.map((other) => (other === member ? { ...other, voter: true } : other)));
    return (
        <div class="actions">
            {runs && member.voter && !member.leader
                ? button("Make leader", {
                    title: `Transfer leadership to ${name}?`,
                    body: "Changes pause briefly. Agents stay connected.",
                    run: () => change("PUT /v1/cluster/leader", { query: { to: member.node_id } }),
                }, `${name} is now the leader.`)
                : null}
            {runs && !member.voter
                ? button("Promote to voter", {
                    title: `Promote ${name} to voter?`,
                    body: `With ${withVote.all} voters, the cluster ${tolerance(withVote)}.`,
                    run: async () => change("PUT /v1/cluster/members/{node_id}/vote", { path, query: await onlyFor(members) }),
                }, `${name} is being promoted to voter.`)
                : null}
            {member.witness ? null : button(...drainAction(member))}
            {runs && member.name && can("cluster:restart")
                ? <button type="button" aria-label={`Restart: ${name}`} onClick={() => restart(name)}>Restart</button>
                : null}
            {member.leader
                ? null
                : button("Remove", {
                    title: `Remove ${name} from the cluster?`,
                    body: (
                        <ul class="consequences">
                            <li><b>{afterRemoval(members, member)}</b>{member.voter ? " To keep the number of voters, replace the node instead." : ""}</li>
                            <li><b>All users will be logged out,</b> including you and any scripts, because the node holds the token signing key.</li>
                            {runs ? <li>The node will shut down. Its {agents} must fail over to other nodes, and any events still queued on it will not be delivered.</li> : null}
                            {discards ? <li><b>Events that still wait on its disk will be lost.</b> To deliver them, start the node and its manager first.</li> : null}
                            <li>This cannot be undone. To rejoin, the machine needs a new node ID and an empty data directory.</li>
                        </ul>
                    ),
                    typed: name,
                    isDangerous: true,
                    run: async () => change("DELETE /v1/cluster/members/{node_id}", { path, query: { ...await onlyFor(members), discard_events: discards || undefined } }),
                }, `${name} was removed.`)}
        </div>
    );
}
