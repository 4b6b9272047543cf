import { h } from "preact";
import { get } from "../../api/client";
import type { AdviceStep } from "../../api/schema";
import { type Health, nextStep } from "../../lib/health";
import { CopyBlock } from "../kit/copy_block";
import { ManualLink, withManualLinks } from "../kit/manual_link";
import { Live } from "../live";
import { Panel } from "../parts";

/** Only the node knows which commands fit its installation. Without them, the other steps still help. */
async function readSteps(signal: AbortSignal): Promise<AdviceStep[]> {
    const list = await get("GET /v1/problems", { stale: true, signal }).catch(() => null);
    return list?.problems.find(({ kind }) => kind === "no_quorum")?.advice?.steps ?? [];
}

/** The steps for a lost majority. */
export function Recovery(props: { health: Health }): JSX.Element {
    const render = (steps: AdviceStep[]) => (
        <ol class="consequences">
            {steps.length === 0 ? <li key="first">Start the missing nodes, and read their logs. Do not restart a running node, because it still serves agents.</li> : null}
            {steps.map(({ text, command }) => <li key={text}>{withManualLinks(text)}<CopyBlock label="command" text={command} /></li>)}
            <li key="last">
                As a last resort, if the failed nodes' disks are gone, start a new cluster from a surviving node. This can lose
                acknowledged changes. Follow <ManualLink page="docs/operations/lost-node.md#two-of-three-nodes-are-lost">Two of three nodes are lost</ManualLink> in the manual.
            </li>
        </ol>
    );
    return (
        <Panel title="Restore the quorum">
            <p><b>{nextStep(props.health)}</b> This loses no data.</p>
            <Live id="recovery" kinds={[]} every={10_000} load={readSteps} render={render} />
        </Panel>
    );
}
