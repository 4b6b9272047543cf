/** What all pages of one group share: its heading, its actions, its tabs, and the change that is staged. */

import { h } from "preact";
import { change } from "../../api/client";
import { readStaging, type Staging } from "../../api/groups/versions";
import { changed, type Group, readList } from "../../api/lists";
import { can } from "../../api/permissions";
import { Problem } from "../../api/problem";
import { link } from "../../lib/route";
import { plural } from "../../lib/time";
import { groupTarget } from "../../pages/groups";
import { Actions } from "../actions";
import { ask } from "../kit/confirmation";
import { PageHeader } from "../kit/page_header";
import { Tabs } from "../kit/tabs";
import { Live } from "../live";
import { notify } from "../notices";
import { Badge } from "../parts";

/** Titles by the last part of the address. */
const TABS = { "": "Files", history: "History", rule: "Rule", rollouts: "Rollouts" };

export interface GroupState {
    group: Group;
    staging: Staging | null;
}

async function load(name: string, signal: AbortSignal): Promise<GroupState> {
    const [groups, staging] = await Promise.all([readList("GET /groups", { query: { groups_list: name }, signal }), readStaging(name, signal)]);
    const group = groups.items[0];
    if (!group) throw new Problem(`Group ${name} does not exist, or you do not have permission to view it.`, 404);
    return { group, staging };
}

export function GroupFrame({ name, tab, content }: { name: string; tab: keyof typeof TABS; content: (state: GroupState) => JSX.Element }): JSX.Element {
    const heading = { title: `Group ${name}`, parent: { title: "Groups", href: link(["groups"]) } };
    const tabs = Object.entries(TABS).map(([path, title]) => ({ title, href: link(["groups", name, path].filter(Boolean)), isCurrent: path === tab }));
    const render = ({ group, staging }: GroupState) => (
        <div>
            <PageHeader {...heading} detail={staging?.required ? <Badge state="requires staging" /> : null}>
                {group.count > 0 ? <Actions target={groupTarget(name)} only={["restart", "reconnect", "upgrade"]} /> : null}
                {can("group:delete") && name !== "default" ? <button type="button" class="danger" onClick={() => removeGroup(group)}>Remove group</button> : null}
            </PageHeader>
            <Tabs label="Group sections" tabs={tabs} />
            <div>
                {staging?.command
                    ? <p class="why" role="status">A staged change is being rolled out. This page still shows the current version. <a href={link(["commands", String(staging.command)])}>Follow the rollout</a></p>
                    : null}
                {staging?.untested ? <p class="why" role="status">These files are untested. The group's first members will receive them in a staged rollout.</p> : null}
            </div>
            <div>{content({ group, staging })}</div>
        </div>
    );
    return <Live id={name} kinds={["group", "agent", "command"]} header={<PageHeader {...heading} />} load={(signal) => load(name, signal)} render={render} />;
}

function removeGroup({ name, count: members }: Group): void {
    const leave = members > 0 ? `${plural(members, "agent")} will leave the group and lose its configuration. Agents with no other group move to the default group. ` : "";
    ask({
        title: `Remove group ${name}?`,
        body: `${leave}The group's files will be deleted. You cannot undo this.`,
        action: "Remove the group",
        isDangerous: true,
        typed: members > 0 ? name : undefined,
        run: async () => {
            changed(await change("DELETE /groups", { query: { groups_list: name } }));
            notify(`Group ${name} removed.`);
            location.hash = link(["groups"]);
        },
    });
}
