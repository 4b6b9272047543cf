/** The user of this login: permissions, password and other logins. */

import { h } from "preact";
import { change, get } from "../../api/client";
import type { Me } from "../../api/schema";
import { policiesInWords } from "../../api/security";
import { endInAllTabs } from "../../api/session";
import { isSsoUser } from "../../lib/sso";
import { ask } from "../../ui/kit/confirmation";
import { PageHeader } from "../../ui/kit/page_header";
import { Live } from "../../ui/live";
import { Panel } from "../../ui/parts";
import { OwnPasswordButton } from "../../ui/settings/password";
import { Setting } from "../../ui/settings/setting";

export function AccountPage(): JSX.Element {
    const load = async (signal: AbortSignal) => (await get("GET /security/users/me", { signal })).data.affected_items[0];
    return (
        <div>
            <PageHeader title="Your account" />
            <Live id="me" kinds={["security"]} load={load} render={account} />
        </div>
    );
}

function account({ username, roles }: Me): JSX.Element {
    const isSso = isSsoUser(username);
    return (
        <Panel title={username}>
            <Setting title={`Roles: ${roles.map((role) => role.name).join(", ") || "none"}`} text={policiesInWords(roles.flatMap((role) => role.policies.map(({ policy }) => policy)))} />
            <Setting title="Password" text={isSso ? "Your password is managed by your identity provider." : "Changing your password logs you out everywhere."}>
                {isSso ? null : <OwnPasswordButton label="Change password" />}
            </Setting>
            <Setting title="Logins" text="Use this if you are still logged in on another machine.">
                <button type="button" class="danger" onClick={() => endLogins(username)}>Log out everywhere</button>
            </Setting>
        </Panel>
    );
}

function endLogins(user: string): void {
    ask({
        title: "Log out everywhere?",
        body: `This logs ${user} out of all browsers, the command line and scripts. You can log in again.`,
        action: "Log out everywhere",
        isDangerous: true,
        run: () => change("DELETE /security/user/authenticate").then(endInAllTabs),
    });
}
