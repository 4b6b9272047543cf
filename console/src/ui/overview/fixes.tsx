/** The button of a problem. It opens the dialog or the page with the fix, or shows the steps. */

import { Component, h } from "preact";
import { get } from "../../api/client";
import { can } from "../../api/permissions";
import type { ClusterProblem, Command } from "../../api/schema";
import { link } from "../../lib/route";
import { planOf } from "../../pages/command";
import { Dialog } from "../dialog";
import { CopyBlock } from "../kit/copy_block";
import { notifyFailure } from "../notices";
import { RetryDialog } from "../rollout/retry_dialog";

/** What to do on a host, with the text to copy. */
type Step = [text: string, command: string];

const CHECK_AND_RESTART = "sudo -u muster muster serve --config /etc/muster/muster.toml --check &&\nsudo systemctl restart muster";
const REPLACE = "muster cluster replace --old ID --new NEW_ID --peer-address HOST:PORT";

export function Fix(props: { problem: ClusterProblem }): JSX.Element {
    const { kind, node, group, command, agent, count = 1 } = props.problem;
    const open = (text: string, path: string[], query = {}) => <a class="button" href={link(path, query)}>{text}</a>;
    const openAgent = () => open(count > 1 ? "Open the first agent" : "Open the agent", ["agents", agent ?? ""]);
    switch (kind) {
        case "lost_node":
            return <Steps action="Bring it back" title={`Bring ${node} back`} steps={[
                ["On its host, start the node and read its log.", "sudo systemctl start muster\nsudo journalctl -u muster -n 50"],
                ["If its disk is lost, start a new node with cluster.join = true. Then replace the old one. The page Cluster has the ids.", REPLACE],
            ]} />;
        case "restored_node":
            return <Steps action="Replace it" title={`Replace ${node}`} steps={[
                ["Start a new node with an empty data directory and cluster.join = true. Then replace the old one. The page Cluster has the ids.", REPLACE],
            ]} />;
        case "wrong_clock":
            return <Steps action="Correct it" title={`Correct the clock of ${node}`} steps={[
                ["On its host, turn on time synchronization and check the result. The node needs no restart.", "sudo timedatectl set-ntp true\ntimedatectl status"],
            ]} />;
        case "cluster_clock_ahead":
            return <Steps action="Repair it" title="Repair the cluster clock" steps={[
                ["Check the time on each host first. If it is wrong there, correct it.", "timedatectl status"],
                ["If you cannot wait for the cluster clock to correct itself, save a snapshot. Then restore it with --reset-clock, as the runbook describes. This restarts all nodes and removes the API keys.", "muster snapshot save before-reset.snapshot"],
            ]} />;
        case "expiring_certificate":
            return <Steps action="Renew it" title={`Renew the certificate of ${node}`} steps={[
                ["On its host, replace the files of the certificate and its key. The node reloads them. This command renews a certificate between nodes.", "muster certs renew --dir AUTHORITY_DIRECTORY /etc/muster/node-ID.pem"],
            ]} />;
        case "refused_certificate":
            return <Steps action="Correct it" title={`Correct the certificate files of ${node}`} steps={[
                ["On its host, correct the files or put the previous ones back. The node tries them again by itself. Do not restart it before.", "sudo journalctl -u muster --grep 'certificate not reloaded'"],
            ]} />;
        case "open_enrollment":
            return <Steps action="Set a password" title="Require a password for enrollment" steps={[
                ["Put the same password in a file on each node, readable only by muster. Name the file under [enrollment] in the configuration.", 'password_file = "/etc/muster/enrollment.password"'],
                ["Restart the nodes one after the other. Enrolled agents keep their keys. New ones need the password in etc/authd.pass.", CHECK_AND_RESTART],
            ]} />;
        case "mapping_without_source":
            return <Steps action="Set the sources" title="Give each role mapping a source" steps={[
                ["Use sso for a mapping of your identity provider, and run_as for one of the Wazuh dashboard. Users with its roles have to log in again.", "muster role-mappings change NAME --source sso"],
            ]} />;
        case "manager_interface":
            return <Steps action="Test the host" title={`Test the manager of ${node}`} steps={[
                props.problem.detail.includes("Wazuh 5.0 manager")
                    ? ["On its host, check the manager, and read which requests of the node fail.", "sudo systemctl status wazuh-manager\nsudo journalctl -u muster -n 50"]
                    : ["On its host, test each interface. The output names the fix.", "sudo muster manager check"],
            ]} />;
        case "failed_backup":
        case "old_backup":
        case "missing_backup":
            return <Steps action="Repair it" title={`Repair the backups of ${node}`} steps={[
                ["On its host, read the log, and check the space and the owner of backup.directory. The node tries again within a minute.", "sudo journalctl -u muster -g backup -n 20"],
                ["Until then, save a snapshot by hand.", "muster snapshot save backup.age --recipient PUBLIC_KEY"],
            ]} />;
        case "rejected_file":
            return open("Edit agent.conf", ["groups", group ?? ""]);
        case "stopped_command":
            return command && ["agent:restart", "agent:reconnect", "agent:upgrade"].some(can) ? <Retry id={command} /> : open("Open the command", ["commands", String(command)]);
        case "rolled_back_change":
            return open("See the cause", ["commands", String(command)]);
        case "paused_retention":
            return open("Review the policy", ["settings", "retention"]);
        case "outstanding_files":
        case "refused_files":
            return count > 1 ? open("Open the agents", ["agents"], { status: "active", files: "not synced" }) : openAgent();
        default:
            return agent ? openAgent() : open("Open the cluster", ["cluster"]);
    }
}

/** Opens the dialog of the command's page, which shows a dry run first. */
class Retry extends Component<{ id: number }, { command: Command | null }> {
    state: { command: Command | null } = { command: null };

    render(): JSX.Element {
        const { command } = this.state;
        const read = () => get("GET /v1/commands/{command_id}", { path: { command_id: this.props.id }, query: { limit: 1 } });
        return (
            <div>
                <button type="button" onClick={() => read().then(({ command }) => this.setState({ command }), notifyFailure)}>Retry failed</button>
                {command ? <RetryDialog command={command} plan={planOf(command)} close={() => this.setState({ command: null })} /> : null}
            </div>
        );
    }
}

class Steps extends Component<{ action: string; title: string; steps: Step[] }, { isOpen: boolean }> {
    state = { isOpen: false };

    render(): JSX.Element {
        const { action, title, steps } = this.props;
        const items = steps.map(([text, command]) => <div><p>{text}</p><CopyBlock text={command} label="text" /></div>);
        return (
            <div>
                <button type="button" onClick={() => this.setState({ isOpen: true })}>{action}</button>
                {this.state.isOpen ? <Dialog title={title} close={() => this.setState({ isOpen: false })}>{items}</Dialog> : null}
            </div>
        );
    }
}
