import { h } from "preact";
import { type Health, nextStep } from "../../lib/health";
import { CopyBlock } from "../kit/copy_block";
import { Panel } from "../parts";

/** The steps of `docs/operations/runbook.md` for a lost majority. */
export function Recovery(props: { health: Health }): JSX.Element {
    return (
        <Panel title="Get the majority back">
            <ol class="consequences">
                <li>
                    <b>{nextStep(props.health)}</b> Nothing is lost. Do not restart a node that runs: it holds the connections of your agents.
                    <CopyBlock label="command to start a node" text="systemctl start --no-block muster" />
                </li>
                <li>
                    If a node ends again, the last line of its log has the cause.
                    <CopyBlock label="command to read the log" text="journalctl -u muster -n 20" />
                </li>
                <li>
                    Only if the disks of the lost nodes are gone, start a new cluster from the state of a remaining node. This can lose
                    acknowledged changes. Follow “Two of three nodes are lost” in the runbook, which also has the commands for containers.
                </li>
            </ol>
        </Panel>
    );
}
