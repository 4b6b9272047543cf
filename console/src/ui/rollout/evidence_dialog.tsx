/** What the cluster knows about the delivery of a command to one agent. */

import { h } from "preact";
import { get } from "../../api/client";
import type { CommandDeliveries, Delivery } from "../../api/schema";
import { link } from "../../lib/route";
import { duration, local } from "../../lib/time";
import { filesInWords, reasonInWords } from "../../lib/words";
import { Dialog } from "../dialog";
import { Live } from "../live";
import { Badge } from "../parts";

/** Stages whose deliveries have no reason yet. */
const WAITING: Record<string, string> = {
    held: "waiting for the rollout to reach this agent",
    queued: "queued until the agent can receive the command",
    sent: "sent; the agent has not replied yet",
    acknowledged: "acknowledged by the agent, but not confirmed yet",
};

/** Returns the evidence of a delivery, or why it failed or waits. */
export function evidenceOf({ stage, reason, answer, silent_daemons: silent }: Delivery): string {
    if (silent?.length) return `no response from ${silent.join(", ")} since the change`;
    return [reasonInWords(reason) || WAITING[stage], answer].filter(Boolean).join(": ");
}

export function EvidenceDialog(props: { command: number; agent: string; close: () => void }): JSX.Element {
    const { command, agent, close } = props;
    const load = (signal: AbortSignal) => get("GET /v1/commands/{command_id}", { path: { command_id: command }, query: { agents_list: [agent] }, signal });
    return (
        <Dialog title={`Delivery to agent ${agent}`} close={close}>
            <Live id={agent} kinds={["command"]} about={`"id":${command},`} load={load} render={facts} />
        </Dialog>
    );
}

function facts({ command, deliveries: [delivery] }: CommandDeliveries): JSX.Element {
    if (!delivery) return <p class="quiet">This command does not target this agent.</p>;
    const { agent, name, stage, sent_at: sentAt, since, fell_back: fallback, shares, prove_by: proveBy } = delivery;
    const after = sentAt && since > sentAt ? `, ${duration(Date.parse(since) - Date.parse(sentAt))} after it was sent` : "";
    const rows: [string, JSX.Element | string | undefined | false][] = [
        ["Agent", name ? <a href={link(["agents", agent])}>{name}</a> : "removed"],
        ["State", <Badge state={stage} />],
        [stage === "confirmed" ? "Evidence" : "Reason", evidenceOf(delivery)],
        ["Files", filesInWords(delivery)],
        ["Issued", local(command.issued_at)],
        ["Sent", sentAt ? `${local(sentAt)}${delivery.form ? ` as ${delivery.form}` : ""}` : "no"],
        ["Attempts", delivery.attempts > 1 && String(delivery.attempts)],
        ["Fallback reason", fallback && [reasonInWords(fallback.reason), fallback.answer].filter(Boolean).join(": ")],
        ["Sent together with", shares !== undefined && <a href={link(["commands", String(shares)])}>command {shares}</a>],
        [stage === "confirmed" ? "Confirmed" : "Since", local(since) + after],
        ["Confirmation due", proveBy && local(proveBy)],
        ["Log entry", String(delivery.revision)],
    ];
    return <dl>{rows.filter(([, text]) => text).flatMap(([label, text]) => [<dt>{label}</dt>, <dd>{text}</dd>])}</dl>;
}
