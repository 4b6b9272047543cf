/** What the cluster has reported by webhook and mail, and whether the receivers got it. */

import bell from "bootstrap-icons/bell.svg";
import { h } from "preact";
import { get } from "../../api/client";
import type { Notification, NotificationReceiver, Notifications } from "../../api/schema";
import { CopyBlock } from "../../ui/kit/copy_block";
import { EmptyState } from "../../ui/kit/empty_state";
import { PageHeader } from "../../ui/kit/page_header";
import { Live } from "../../ui/live";
import { Badge, Panel, Time, type Tone } from "../../ui/parts";
import { Listing } from "../../ui/settings/listing";

/** Notifications have no events, so the list is read again after this time. */
const REFRESH = 10_000;

const TONES: Record<NotificationReceiver["state"], Tone> = { sent: "good", waiting: "warn", expired: "bad" };

export function NotificationsPage(): JSX.Element {
    return (
        <div>
            <PageHeader title="Notifications" about="The cluster sends webhooks and email when something needs attention. It cannot send anything without a quorum." />
            <Live id="notifications" kinds={[]} every={REFRESH} load={(signal) => get("GET /v1/notifications", { signal })} render={list} />
            <Panel title="Test the receivers">
                <p>Receivers are set under <code>[notify]</code> in each node's configuration file. The leader sends the notifications, and the leader can change, so run this test on every node:</p>
                <CopyBlock text="runuser -u muster -- muster notify test" label="command" />
            </Panel>
        </div>
    );
}

function list({ notifications, failures }: Notifications): JSX.Element {
    return (
        <div>
            {failures.map(({ receiver, since, error }) => (
                <div key={receiver} class="notice bad" role="alert">
                    <p><b>Delivery to {receiver} is failing.</b> It first failed <Time at={since} />: {error}. Each notification is retried for 24 hours.</p>
                </div>
            ))}
            <Listing<Notification>
                label="notifications"
                head={["Notification", "Time", "Receivers"]}
                items={notifications}
                text={({ title, detail, examples }) => [title, detail, ...examples].join(" ")}
                row={row}
                empty={<EmptyState icon={bell} title="No notifications" text="There have been no problems to report, or no receivers are configured. Run the test below to check." />}
            />
        </div>
    );
}

function row({ id, title, detail, critical, at, receivers }: Notification): JSX.Element {
    return (
        <tr key={id}>
            <td class="wrap">{title} {critical ? <Badge state="critical" tone="bad" /> : null}<div class="quiet detail">{detail}</div></td>
            <td><Time at={at} /></td>
            <td>{receivers.map(({ name, state }) => <div key={name}>{name} <Badge state={state} tone={TONES[state]} /></div>)}</td>
        </tr>
    );
}
