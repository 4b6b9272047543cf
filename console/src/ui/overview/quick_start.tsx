/** Hints for a cluster that `docker compose up` has started in a clone. It has no agents and no Wazuh managers. */

import { h } from "preact";
import { CopyBlock } from "../kit/copy_block";
import { ManualLink } from "../kit/manual_link";
import { Panel } from "../parts";

export function isQuickStart(): boolean {
    return document.querySelector<HTMLMetaElement>('meta[name="muster-quick-start"]')?.content === "true";
}

export function NextSteps(): JSX.Element {
    return (
        <Panel title="Next steps">
            <p>To try muster with 100 simulated agents, run this command in the clone:</p>
            <CopyBlock text="docker compose --profile extras up -d" label="command for simulated agents" />
            <p>
                These nodes have no Wazuh manager, so events of real agents raise no alerts. To get alerts,{" "}
                <ManualLink page="docs/operations/containers.md">add muster to wazuh-docker</ManualLink>:
            </p>
            <CopyBlock text="deploy/wazuh-docker/install.sh WAZUH_DOCKER/multi-node" label="command for managers" />
        </Panel>
    );
}
