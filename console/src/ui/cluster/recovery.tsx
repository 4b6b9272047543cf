import { h } from "preact";
import { type Health, nextStep } from "../../lib/health";
import { CopyBlock } from "../kit/copy_block";
import { Panel } from "../parts";

/** The steps of `docs/operations/runbook.md` for a lost majority. */
export function Recovery(props: { health: Health }): JSX.Element {
    return (
        <Panel title="Restore the quorum">
            <ol class="consequences">
                <li>
                    <b>{nextStep(props.health)}</b> This loses no data. Do not restart a running node: your agents are connected to it.
                    <CopyBlock label="command to start a node" text="systemctl start --no-block muster" />
                </li>
                <li>
                    If a node exits again, check the last line of its log for the cause.
                    <CopyBlock label="command to read the log" text="journalctl -u muster -n 20" />
                </li>
                <li>
                    As a last resort, if the failed nodes' disks are gone, start a new cluster from a surviving node. This can lose
                    acknowledged changes. Follow “Two of three nodes are lost” in the runbook, which also has the commands for containers.
                </li>
            </ol>
        </Panel>
    );
}
