/** Security settings of the cluster, and the actions after a theft of tokens. */

import { h } from "preact";
import { change, get } from "../../api/client";
import { can } from "../../api/permissions";
import type { SecurityConfiguration } from "../../api/schema";
import { end } from "../../api/session";
import { timeText, typedSeconds } from "../../lib/settings/inputs";
import { replaceKey } from "../../ui/cluster/operations";
import { ask } from "../../ui/kit/confirmation";
import { PageHeader } from "../../ui/kit/page_header";
import { Live, reload } from "../../ui/live";
import { notify } from "../../ui/notices";
import { Panel } from "../../ui/parts";
import { FormButton } from "../../ui/settings/form";
import { Setting } from "../../ui/settings/setting";

interface Data extends SecurityConfiguration {
    isStrict: boolean;
}

const ALL_LOGINS = "All users will be logged out, including you. Agents stay connected.";

const MODES = {
    white: "Users can do only what a policy allows.",
    black: "All users, even those without a role, can do anything that no policy denies.",
};

const STRICT = "Users cannot grant permissions they do not have, and reading agent keys requires agent:export.";
const NOT_STRICT = "Anyone who can edit users or roles can make themselves an administrator. Anyone who can view agents can read their keys.";

async function load(signal: AbortSignal): Promise<Data> {
    const [{ data }, own] = await Promise.all([get("GET /security/config", { signal }), get("GET /v1/security/config", { signal })]);
    return { ...data, isStrict: own.strict_permissions };
}

/** Reads the settings again after a change. If it has ended all logins, the page asks for the password first. */
function done(message: string, endsLogins: boolean): void {
    if (endsLogins) end();
    notify(message);
    reload();
}

/** Returns a button that asks before a request. */
function button(label: string, body: string, request: () => Promise<{ message: string }>, endsLogins = true): JSX.Element {
    const run = async () => done((await request()).message, endsLogins);
    const question = { title: `${label}?`, body: endsLogins ? `${body} ${ALL_LOGINS}` : body, action: label, isDangerous: true, run };
    return <button type="button" onClick={() => ask(question)}>{label}</button>;
}

function lifetime(current: string): JSX.Element {
    const run = async ({ lifetime }: { lifetime: string }) => {
        const { message } = await change("PUT /security/config", { json: { auth_token_exp_timeout: typedSeconds(lifetime) } });
        done(message, true);
        return undefined;
    };
    return (
        <FormButton<{ lifetime: string }>
            label="Change the lifetime"
            title="Token lifetime"
            action="Save the lifetime"
            initial={{ lifetime: current }}
            fields={({ text }) => <div>{text("lifetime", "Lifetime", "For example, 15m or 1h. At least 30s.", { autofocus: true, required: true })}<p class="why">{ALL_LOGINS}</p></div>}
            run={run}
        />
    );
}

function settings({ auth_token_exp_timeout: seconds, rbac_mode: mode, isStrict }: Data): JSX.Element {
    const isWritable = can("security:update_config");
    const other = mode === "white" ? "black" : "white";
    const setMode = () => change("PUT /security/config", { json: { rbac_mode: other } });
    const setStrict = () => change("PUT /v1/security/config", { json: { strict_permissions: !isStrict } });
    const reset = button("Restore the defaults", "This resets the RBAC mode to white, and the token lifetime to the value in the nodes' configuration.", () => change("DELETE /security/config"));
    return (
        <Panel title="Logins and permissions" action={isWritable ? reset : null}>
            <Setting title={`Token lifetime: ${timeText(seconds)}`} text="A stolen API token stays valid for this long. The console renews its own token for up to 12 hours.">
                {isWritable ? lifetime(timeText(seconds)) : null}
            </Setting>
            <Setting title={`RBAC mode: ${mode}`} text={MODES[mode]}>
                {isWritable ? button(`Switch to ${other} mode`, MODES[other], setMode) : null}
            </Setting>
            <Setting title={`Strict permissions: ${isStrict ? "on" : "off"}`} text={isStrict ? STRICT : NOT_STRICT}>
                {isWritable ? button(`Turn strict permissions ${isStrict ? "off" : "on"}`, isStrict ? NOT_STRICT : STRICT, setStrict, false) : null}
            </Setting>
        </Panel>
    );
}

export function SecurityPage(): JSX.Element {
    return (
        <div>
            <PageHeader title="Security" about="These settings apply to all nodes." />
            {can("security:read_config") ? <Live id="security" kinds={["security"]} load={load} render={settings} /> : null}
            {can("security:revoke")
                ? <Panel title="Compromised credentials">
                    <Setting title="Tokens" text="Use this if a user's token may have leaked.">
                        {button("Revoke all tokens", "All API keys are revoked too, along with any enrollment tokens created with them. Passwords stay valid.", () => change("PUT /security/user/revoke"))}
                    </Setting>
                    <Setting title="Signing key" text="Use this if a node's data directory may have leaked. The directory contains the signing key, which can be used to forge tokens for any user.">
                        <button type="button" onClick={replaceKey}>Rotate signing key</button>
                    </Setting>
                </Panel>
                : null}
        </div>
    );
}
