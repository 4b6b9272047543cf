/** How and when changes reach the members of a group: its rollouts, staging, and maintenance windows. */

import { h } from "preact";
import { change, get } from "../../api/client";
import type { Staging, Version } from "../../api/groups/versions";
import { can } from "../../api/permissions";
import type { Responses } from "../../api/schema";
import { parsePlan, planInWords, type TypedPlan, typedPlan } from "../../lib/groups/staging";
import { link } from "../../lib/route";
import { ago, local, plural } from "../../lib/time";
import { capitalized } from "../../lib/words";
import { GroupFrame, type GroupState } from "../../ui/group/frame";
import { PlanFields } from "../../ui/group/plan_fields";
import { ask } from "../../ui/kit/confirmation";
import { Live, reload } from "../../ui/live";
import { notify } from "../../ui/notices";
import { Badge, Field, Panel, Table, Time, value } from "../../ui/parts";
import { FormButton, type Inputs } from "../../ui/settings/form";
import { story } from "./history";

type AllWindows = Responses["GET /v1/maintenance-windows"];
type Windows = AllWindows["groups"][number];

/** No event announces that a window opens or closes. */
const REFRESH = 30_000;

/** Number of rollouts on the page, and of the versions among which they are found. */
const [SHOWN, SEARCHED] = [10, 100];

export function RolloutsPage({ name }: { name: string }): JSX.Element {
    const load = (signal: AbortSignal) => get("GET /v1/maintenance-windows", { signal });
    const render = ({ groups }: AllWindows) => <WindowsPanel group={name} current={groups.find(({ group }) => group === name)} />;
    const content = ({ staging }: GroupState) => (
        <div>
            <div>{staging ? <Rollouts group={name} /> : null}</div>
            <div class="columns">
                {staging ? <StagingPanel staging={staging} /> : null}
                <Live id={name} kinds={["group"]} every={REFRESH} load={load} render={render} />
            </div>
        </div>
    );
    return <GroupFrame name={name} tab="rollouts" content={content} />;
}

/** The newest staged versions. The history has all versions. */
function Rollouts({ group }: { group: string }): JSX.Element {
    const load = (signal: AbortSignal) => get("GET /v1/groups/{group_id}/versions", { path: { group_id: group }, query: { limit: SEARCHED }, signal });
    const row = (item: Version) => (
        <tr key={String(item.version)}>
            <td><a href={link(["commands", String(item.command)])}>Version {item.version}</a></td>
            <td><Badge state={item.state} /></td>
            <td class="wrap">{item.message ?? ""}<div class="quiet">{story(item) || (item.message ? "" : "–")}</div></td>
            <td>{item.author ?? "–"}</td>
            <td><Time at={item.at} /></td>
        </tr>
    );
    const render = ({ versions }: { versions: Version[] }) => {
        const rows = versions.filter(({ command }) => command !== undefined).slice(0, SHOWN).map(row);
        return <Table label="Rollouts" head={["Rollout", "State", "Reason and result", "Started by", "When"]} empty="No recent change of this group was staged." rows={rows} />;
    };
    return (
        <Panel title="Latest rollouts" action={<a href={link(["groups", group, "history"])}>All versions</a>}>
            <Live id={group} kinds={["group"]} about={`"${group}"`} load={load} render={render} />
        </Panel>
    );
}

/** Returns the message of a change, which the page then shows. */
async function applied(request: Promise<{ message: string }>): Promise<string> {
    const { message } = await request;
    reload();
    return message;
}

function StagingPanel({ staging: { group, required, rollout } }: { staging: Staging }): JSX.Element {
    const set = (json: object) => applied(change("PUT /v1/groups/{group_id}/staging", { path: { group_id: group }, json }));
    const makeOptional = () => ask({
        title: `Make staging optional for group ${group}?`,
        body: "File changes can then go to all members at once, without a canary or automatic rollback.",
        action: "Make it optional",
        isDangerous: true,
        run: async () => notify(await set({ required: false })),
    });
    const requireButton = (
        <FormButton<TypedPlan>
            label={required ? "Change plan" : "Require staging"}
            title={`Require staging for group ${group}`}
            action="Save the plan"
            initial={typedPlan(rollout)}
            fields={({ values, set: setPlan }) => <div><p>Every file change must use this rollout plan or a stricter one.</p><PlanFields plan={values} set={setPlan} /></div>}
            run={(plan) => set({ required: true, rollout: parsePlan(plan) })}
        />
    );
    return (
        <Panel title="Staging" action={<Badge state={required ? "required" : "optional"} />}>
            <p>{required ? "Every file change is rolled out in stages, including changes made through the Wazuh API." : "Changes go to all members at once, unless you choose a staged rollout."}</p>
            <p class="quiet">{required ? capitalized(planInWords(rollout)) : `Default plan: ${planInWords(rollout)}`}.</p>
            {can("group:update_config") ? <div class="actions">{requireButton}{required ? <button type="button" onClick={makeOptional}>Make optional</button> : null}</div> : null}
        </Panel>
    );
}

interface TypedWindows {
    zone: string;
    lines: string;
}

function windowFields({ values, set, text }: Inputs<TypedWindows>): JSX.Element {
    return (
        <div>
            <Field label="Windows" hint="One per line, such as Mon-Fri 22:00-02:00 or Sat,Sun 00:00-24:00. A window that runs past midnight belongs to the day it starts.">
                <textarea autofocus required rows={4} value={values.lines} onInput={(event) => set({ lines: value(event) })} />
            </Field>
            {text("zone", "Time zone", "For example, Europe/Berlin. Daylight saving time is taken into account.", { required: true })}
        </div>
    );
}

function WindowsPanel({ group, current }: { group: string; current: Windows | undefined }): JSX.Element {
    const path = { group_id: group };
    const save = async ({ zone, lines }: TypedWindows) => {
        const windows = lines.split("\n").map((line) => line.trim()).filter(Boolean);
        const { message, warnings = [] } = await change("PUT /v1/groups/{group_id}/windows", { path, json: { time_zone: zone.trim(), windows } });
        reload();
        return warnings.length === 0 ? message : <div><p>{message}</p>{warnings.map((warning) => <p class="finding warn">{capitalized(warning)}</p>)}</div>;
    };
    const remove = () => ask({
        title: `Remove the maintenance windows for group ${group}?`,
        body: "Rollouts waiting for these windows will resume immediately.",
        action: "Remove the windows",
        isDangerous: true,
        run: async () => notify(await applied(change("DELETE /v1/groups/{group_id}/windows", { path }))),
    });
    const initial = { zone: current?.time_zone ?? Intl.DateTimeFormat().resolvedOptions().timeZone, lines: current?.windows.join("\n") ?? "" };
    const edit = <FormButton label={current ? "Change windows" : "Set windows"} title={`Maintenance windows for group ${group}`} action="Save the windows" initial={initial} fields={windowFields} run={save} />;
    return (
        <Panel title="Maintenance windows" action={current ? <Badge state={current.open ? "open" : "closed"} tone={current.open ? "good" : "warn"} /> : null}>
            <div>{current ? schedule(current) : <p class="quiet">No windows are set, so rollouts can run at any time.</p>}</div>
            <p class="quiet">Restarts, upgrades and staged changes wait for a maintenance window, unless you override the window. Rollbacks, direct changes, and restarts through the Wazuh API never wait.</p>
            {can("group:update_config") ? <div class="actions">{edit}{current ? <button type="button" onClick={remove}>Remove windows</button> : null}</div> : null}
        </Panel>
    );
}

function schedule({ windows, time_zone: zone, opens_at: opens, closes_at: closes, conflicting_agents: conflicts }: Windows): JSX.Element {
    const time = (label: string, at: string | null | undefined) => (at ? [<dt>{label}</dt>, <dd>{ago(at)} <span class="quiet">{local(at)}</span></dd>] : []);
    return (
        <div>
            <dl>
                <dt>Windows</dt><dd>{windows.map((window) => <div>{window}</div>)}</dd>
                <dt>Time zone</dt><dd>{zone}</dd>
                {time("Opens", opens)}
                {time("Closes", closes)}
            </dl>
            {conflicts > 0 ? <p class="finding warn">Rollouts cannot reach {plural(conflicts, "member")}, because their groups' maintenance windows never overlap.</p> : null}
        </div>
    );
}
