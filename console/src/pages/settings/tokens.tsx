/** Tokens with which Wazuh 5.x agents enroll. */

import key from "bootstrap-icons/key.svg";
import { h } from "preact";
import { change, get } from "../../api/client";
import type { EnrollmentToken } from "../../api/schema";
import { typedNumber } from "../../lib/numbers";
import { typedTime } from "../../lib/settings/inputs";
import { count, plural } from "../../lib/time";
import { ask } from "../../ui/kit/confirmation";
import { CopyBlock } from "../../ui/kit/copy_block";
import { EmptyState } from "../../ui/kit/empty_state";
import { PageHeader } from "../../ui/kit/page_header";
import { Live, reload } from "../../ui/live";
import { notify } from "../../ui/notices";
import { Badge, Time } from "../../ui/parts";
import { FormButton, type Inputs } from "../../ui/settings/form";
import { Listing } from "../../ui/settings/listing";

interface Values {
    address: string;
    lifetime: string;
    uses: string;
}

/** Tokens have no events, so the list is read again after this time. */
const REFRESH = 10_000;

function fields({ text }: Inputs<Values>): JSX.Element {
    return (
        <div>
            {text("address", "Cluster address", "The address that agents connect to, such as wazuh.example.com. The default port is 1517.", { autofocus: true, required: true })}
            {text("lifetime", "Valid for", "For example, 12h or 7d. At most 365d.", { required: true })}
            {text("uses", "Maximum uses", "Leave empty for no limit.")}
        </div>
    );
}

async function create({ address, lifetime, uses }: Values): Promise<JSX.Element> {
    const json = { address: address.trim(), valid_for: typedTime(lifetime), max_uses: typedNumber(uses) };
    const { data } = await change("POST /agents/enrollment-tokens", { json });
    reload();
    return (
        <div>
            <p class="why">Copy the token now. It will not be shown again. Anyone who has the token can enroll agents.</p>
            <CopyBlock text={data.token} label="token" />
            <p>Pass it to the installer as <code>WAZUH_ENROLLMENT_TOKEN</code>. Its ID is <code>{data.id}</code>.</p>
        </div>
    );
}

function revoke({ id, uses }: EnrollmentToken): void {
    ask({
        title: "Revoke this token?",
        body: `Token ${id} will stop working. The ${plural(uses, "agent")} enrolled with it will stay registered. You cannot undo this.`,
        action: "Revoke the token",
        isDangerous: true,
        run: async () => {
            await change("DELETE /agents/enrollment-tokens/{token_id}", { path: { token_id: id } });
            notify("Token revoked.");
            reload();
        },
    });
}

function row(token: EnrollmentToken): JSX.Element {
    const isValid = token.state === "valid";
    return (
        <tr key={token.id}>
            <td class="wrap"><code>{token.id}</code></td>
            <td><Badge state={token.state} tone={isValid ? "good" : "idle"} /></td>
            <td>{count(token.uses)}{token.max_uses === null ? "" : ` of ${count(token.max_uses)}`}</td>
            <td><Time at={isValid || token.state === "expired" ? token.expires_at : null} /></td>
            <td><Time at={token.created_at} />{token.created_by ? ` by ${token.created_by}` : ""}</td>
            <td class="right">{isValid ? <button type="button" class="danger" onClick={() => revoke(token)}>Revoke</button> : null}</td>
        </tr>
    );
}

export function TokensPage(): JSX.Element {
    const empty = <EmptyState icon={key} title="No enrollment tokens" text="Create a token and pass it to the Wazuh 5.x agent installer. Wazuh 4.x agents use the enrollment password instead." />;
    return (
        <div>
            <PageHeader title="Enrollment tokens" about="Experimental. A token lets new Wazuh 5.x agents enroll, and tells them which cluster to trust.">
                <FormButton<Values>
                    label="New token"
                    class="primary"
                    title="New enrollment token"
                    action="Create the token"
                    initial={{ address: location.hostname, lifetime: "1d", uses: "" }}
                    fields={fields}
                    run={create}
                />
            </PageHeader>
            <Live
                id="tokens"
                kinds={[]}
                every={REFRESH}
                load={async (signal) => (await get("GET /agents/enrollment-tokens", { signal })).data.affected_items}
                render={(tokens: EnrollmentToken[]) => (
                    <Listing<EnrollmentToken>
                        label="tokens"
                        head={["Id", "State", "Uses", "Expires", "Created", ""]}
                        items={tokens}
                        text={(token) => `${token.id} ${token.state} ${token.created_by ?? ""}`}
                        row={row}
                        empty={empty}
                    />
                )}
            />
        </div>
    );
}
