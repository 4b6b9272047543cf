/** The versions of a group's files: who changed what and why, and the way back. */

import { Component, h } from "preact";
import { get } from "../../api/client";
import { restoreVersion, type Version } from "../../api/groups/versions";
import { can } from "../../api/permissions";
import { link } from "../../lib/route";
import { plural } from "../../lib/time";
import { capitalized, rollbackInWords } from "../../lib/words";
import { Dialog } from "../../ui/dialog";
import { deliveryForm, follow } from "../../ui/group/delivery";
import { GroupFrame } from "../../ui/group/frame";
import { Changes, FileDiffs } from "../../ui/group/version_diff";
import { ask } from "../../ui/kit/confirmation";
import { Live } from "../../ui/live";
import { notify, notifyFailure } from "../../ui/notices";
import { Badge, Table, Time } from "../../ui/parts";

/** Versions that are shown at first, and with each click on the button below them. */
const STEP = 50;

interface State {
    limit: number;
    /** Version whose changes are open. */
    open: number | null;
}

export class HistoryPage extends Component<{ name: string }, State> {
    state: State = { limit: STEP, open: null };

    render(): JSX.Element {
        const [{ name }, { limit }] = [this.props, this.state];
        const load = (signal: AbortSignal) => get("GET /v1/groups/{group_id}/versions", { path: { group_id: name }, query: { limit }, signal });
        const render = ({ versions, total }: { versions: Version[]; total: number }) => this.list(versions, total);
        return <GroupFrame name={name} tab="history" content={() => <Live id={String(limit)} kinds={["group", "command"]} load={load} render={render} />} />;
    }

    private list(versions: Version[], total: number): JSX.Element {
        const [{ name }, { limit, open }] = [this.props, this.state];
        return (
            <div>
                <Table label="Versions" head={["Version", "State", "Change", "Author", "When", ""]} empty="The group has no versions." rows={versions.map((version) => this.row(version))} />
                <div>{total > limit ? <p><button type="button" onClick={() => this.setState({ limit: limit + STEP })}>Show older versions</button></p> : null}</div>
                {open === null ? null : <Dialog title={`Changes in version ${open}`} close={() => this.setState({ open: null })}><Changes group={name} version={open} /></Dialog>}
            </div>
        );
    }

    private row(item: Version): JSX.Element {
        const { version, state, message, author, at, command } = item;
        const mayRestore = state !== "current" && state !== "staged" && can("group:update_config");
        return (
            <tr key={String(version)}>
                <td>Version {version}</td>
                <td><Badge state={state} /> {command ? <a href={link(["commands", String(command)])}>Rollout</a> : null}</td>
                <td class="wrap">{message ?? ""}<div class="quiet">{story(item) || (message ? "" : "–")}</div></td>
                <td>{author ?? "–"}</td>
                <td><Time at={at} /></td>
                <td class="right">
                    <button type="button" aria-label={`Changes in version ${version}`} onClick={() => this.setState({ open: version })}>Changes</button>{" "}
                    {mayRestore ? <button type="button" aria-label={`Restore version ${version}`} onClick={() => void restore(this.props.name, version).catch(notifyFailure)}>Restore</button> : null}
                </td>
            </tr>
        );
    }
}

/** Returns where a version comes from, and how its rollout ended. */
export function story({ restores, confirmed, stopped_by: cause }: Version): string {
    const end = confirmed === undefined ? "" : confirmed > 0 ? `Confirmed by ${plural(confirmed, "agent")}.` : "No agent has tested this version.";
    return [restores ? `Restores version ${restores}.` : "", cause ? `${capitalized(rollbackInWords(cause))}.` : end].filter(Boolean).join(" ");
}

async function restore(group: string, version: number): Promise<void> {
    const dryRun = restoreVersion(group, version, null);
    const { fields, action, chosen } = await deliveryForm(group, "Restore", (plan) => (plan ? restoreVersion(group, version, null, plan) : dryRun));
    const { changes, warnings, based_on: basedOn } = await dryRun;
    const body = <div><FileDiffs changes={changes} />{warnings.map((warning) => <p class="finding warn">{warning}</p>)}{fields}</div>;
    const run = async () => notify(follow(await restoreVersion(group, version, { ...chosen(), based_on: basedOn }), `Version ${version} restored.`));
    ask({ title: `Restore version ${version} of group ${group}?`, body, action, run });
}
