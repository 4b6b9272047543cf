/** Small parts that several pages use. */

import { h } from "preact";
import { ago, count, local } from "../lib/time";

type Child = JSX.Element | string | null | Child[];

export type Children = { children?: Child };

/** A time as a distance from now. The full time is in its title. */
export function Time(props: { at: string | undefined | null }): JSX.Element {
    const { at } = props;
    if (!at) return <span class="quiet">–</span>;
    if (at.startsWith("9999")) return <span>always</span>;
    return <time dateTime={at} title={local(at)}>{ago(at)}</time>;
}

export type Tone = "good" | "busy" | "warn" | "bad" | "idle";

const TONES: Record<string, Tone> = {
    active: "good",
    confirmed: "good",
    finished: "good",
    synced: "good",
    written: "good",
    running: "busy",
    pending: "busy",
    queued: "busy",
    sent: "busy",
    acknowledged: "busy",
    leader: "good",
    restarting: "busy",
    held: "idle",
    draining: "warn",
    drained: "warn",
    reachable: "good",
    paused: "warn",
    "not synced": "warn",
    unproven: "warn",
    expired: "warn",
    disconnected: "bad",
    failed: "bad",
    stopped: "bad",
    unreachable: "bad",
    current: "good",
    staged: "busy",
    required: "good",
    rolled_back: "bad",
    healthy: "good",
    degraded: "warn",
    unhealthy: "bad",
};

/** Returns the class for the colour of a state. The word itself is always written too. */
export function tone(state: string): Tone {
    return TONES[state] ?? "idle";
}

/** `tone` replaces the usual colour of the state. */
export function Badge(props: { state: string; tone?: Tone }): JSX.Element {
    return <span class={`badge ${props.tone ?? tone(props.state)}`}>{props.state.replace(/_/g, " ")}</span>;
}

export interface Share {
    name: string;
    value: number;
    href?: string;
}

/** A bar with the shares of a whole, and their numbers as a list. */
export function Shares(props: { shares: Share[]; label: string }): JSX.Element {
    const shares = props.shares.filter((share) => share.value > 0);
    return (
        <div class="shares">
            <div class="bar" aria-hidden="true">
                {shares.map((share) => <span key={share.name} class={tone(share.name)} style={{ flexGrow: String(share.value) }} />)}
            </div>
            <ul aria-label={props.label}>
                {shares.map((share) => (
                    <li key={share.name}>
                        <i class={tone(share.name)} aria-hidden="true" />
                        {share.href
                            ? <a href={share.href}>{share.name.replace(/_/g, " ")}</a>
                            : <span>{share.name.replace(/_/g, " ")}</span>}
                        {" "}<b>{count(share.value)}</b>
                    </li>
                ))}
            </ul>
        </div>
    );
}

/** A bar that is filled to a fraction between 0 and 1. The caller writes the number beside it. */
export function Meter(props: { fraction: number; tone?: Tone }): JSX.Element {
    return <span class="meter" aria-hidden="true"><span style={{ width: `${100 * props.fraction}%`, background: `var(--${props.tone ?? "chart-1"})` }} /></span>;
}

/** A labelled part of a form. */
export function Field(props: { label: string; hint?: string } & Children): JSX.Element {
    return (
        <label class="field">
            <span>{props.label}</span>
            {props.children as JSX.Element[]}
            {props.hint ? <small>{props.hint}</small> : null}
        </label>
    );
}

export function Checkbox({ label, isOn, isFixed, set }: { label: string; isOn: boolean; isFixed?: boolean; set: (isOn: boolean) => void }): JSX.Element {
    return <label class="check-line"><input type="checkbox" checked={isOn} disabled={isFixed} onChange={(event) => set(checked(event))} /> {label}</label>;
}

/** A part of a page with a heading. */
export function Panel(props: { title: string; action?: JSX.Element | null } & Children): JSX.Element {
    return (
        <section class="panel">
            <header><h2>{props.title}</h2>{props.action ?? null}</header>
            {props.children as JSX.Element[]}
        </section>
    );
}

/** A table that is wider than a phone scrolls in its own box. */
export function Table(props: { label: string; head: string[]; rows: JSX.Element[]; empty: string | JSX.Element }): JSX.Element {
    if (props.rows.length === 0) return typeof props.empty === "string" ? <p class="quiet">{props.empty}</p> : props.empty;
    return (
        <div class="scroll" tabIndex={0} role="region" aria-label={props.label}>
            <table>
                <thead><tr>{props.head.map((name) => <th key={name} scope="col">{name}</th>)}</tr></thead>
                <tbody>{props.rows.map((row) => labelled(row, props.head))}</tbody>
            </table>
        </div>
    );
}

/** Adds the names of the columns to the cells, for phones. */
function labelled(row: JSX.Element, head: string[]): JSX.Element {
    row.children.forEach((cell, index) => {
        cell.attributes = { ...cell.attributes, "data-label": head[index] };
    });
    return row;
}

export function value(event: Event): string {
    return (event.target as HTMLInputElement).value;
}

export function checked(event: Event): boolean {
    return (event.target as HTMLInputElement).checked;
}
