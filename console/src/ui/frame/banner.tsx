/** Says what is wrong with the cluster or with the node in use, what the page does about it, and what the user can do. */

import octagon from "bootstrap-icons/exclamation-octagon-fill.svg";
import triangle from "bootstrap-icons/exclamation-triangle-fill.svg";
import { h } from "preact";
import { connection, health, HOME, host, NODES } from "../../api/nodes";
import { remaining, session } from "../../api/session";
import { type Health, nextStep, summary } from "../../lib/health";
import { link } from "../../lib/route";
import { duration, local } from "../../lib/time";
import { Icon } from "../kit/icon";
import type { Children } from "../parts";
import { Following } from "./following";

export class Banner extends Following<object, object> {
    protected readonly sources = [connection, health];

    render(): JSX.Element {
        const { state, detail, node } = connection.value;
        if (health.value.state === "no quorum") return outage(health.value, node);
        if (health.value.state === "unreachable") return unreachable();
        if (health.value.state === "electing") {
            return <Message title="The cluster has no leader."><p>An election takes a few seconds. Until then, the data may be stale.</p></Message>;
        }
        if (detail) return <Message isBad title={detail} />;
        if (node === HOME || state === "waiting") return <div class="banner none" role="status" />;
        return (
            <Message title={`${host(HOME)} is not available.`}>
                <p>The console has failed over to {host(node)}. To reload the console, open {open(node)}.</p>
            </Message>
        );
    }
}

function Message(props: { title: string; isBad?: boolean } & Children): JSX.Element {
    const { title, isBad, children } = props;
    return (
        <div class={isBad ? "banner bad" : "banner"} role={isBad ? "alert" : "status"}>
            <Icon svg={isBad ? octagon : triangle} />
            <div><strong>{title}</strong>{children as JSX.Element[]}</div>
        </div>
    );
}

function outage(now: Health, node: string): JSX.Element {
    const { nodes, consequence } = summary(now);
    const login = session.value;
    return (
        <Message isBad title={`${nodes}, ${consequence}. Agents stay connected.`}>
            <p><b>Next step:</b> {nextStep(now)} {now.members.length > 0 ? <a href={link(["cluster"])}>See all steps</a> : null}</p>
            {login
                ? <p>
                    <b>The data is stale:</b> it is the last state known to {host(node)}{now.dataFrom ? `, as of ${local(now.dataFrom)}` : ""}.
                    This page will recover automatically. <span aria-live="off">Your login expires in {duration(remaining(login))}, and you cannot log in again without a quorum.</span>
                </p>
                : <p>You cannot log in without a quorum. This page will update when the quorum is restored.</p>}
        </Message>
    );
}

function unreachable(): JSX.Element {
    const others = NODES.filter((node) => node !== HOME);
    return (
        <Message isBad title="Your browser cannot reach any node.">
            <p>The data is stale. Check your network, and make sure that the nodes are running. This page reconnects as soon as a node responds.</p>
            {others.length > 0
                ? <p>If your browser does not trust another node's certificate yet, open that node's address once: {others.map((node) => <span key={node}>{open(node)} </span>)}</p>
                : null}
        </Message>
    );
}

function open(node: string): JSX.Element {
    return <a href={`${node}/${location.hash}`}>{host(node)}</a>;
}
