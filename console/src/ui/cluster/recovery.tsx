import { h } from "preact";
import { type Health, nextStep } from "../../lib/health";
import { memberName } from "../../lib/members";
import { CopyBlock } from "../kit/copy_block";
import { Panel } from "../parts";

/** The steps of `docs/operations/runbook.md` for a lost majority. */
export function Recovery(props: { health: Health }): JSX.Element {
    const down = props.health.members.find((member) => member.voter && !member.responds && member.name);
    const service = down ? memberName(down) : "SERVICE";
    return (
        <Panel title="Restore the quorum">
            <ol class="consequences">
                <li>
                    <b>{nextStep(props.health)}</b> This loses no data. Do not restart a running node: your agents are connected to it.
                    <CopyBlock label="command to start a node" text="sudo systemctl start --no-block muster" />
                    With Docker Compose, use the node's service name:
                    <CopyBlock label="Compose command to start a node" text={`docker-compose up -d ${service}`} />
                </li>
                <li>
                    If a node exits again, check the last line of its log for the cause.
                    <CopyBlock label="command to read the log" text="sudo journalctl -u muster -n 20" />
                    With Docker Compose:
                    <CopyBlock label="Compose command to read the log" text={`docker-compose logs --tail 20 ${service}`} />
                </li>
                <li>
                    If the cause is still unclear, collect diagnostics on each host.
                    <CopyBlock label="command to collect diagnostics" text="sudo muster debug" />
                </li>
                <li>
                    As a last resort, if the failed nodes' disks are gone, start a new cluster from a surviving node. This can lose
                    acknowledged changes. Follow “Two of three nodes are lost” in the runbook.
                </li>
            </ol>
        </Panel>
    );
}
