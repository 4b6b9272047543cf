/** The outcome of an audit record. */

import { h } from "preact";
import type { AuditSummary } from "../../api/schema";
import { Badge, type Tone } from "../parts";

const TONES: Record<AuditSummary["outcome"], Tone> = {
    done: "good",
    confirmed: "good",
    current: "good",
    pending: "busy",
    partial: "warn",
    unknown: "warn",
    untested: "warn",
    refused: "bad",
    failed: "bad",
    rolled_back: "bad",
    unchanged: "idle",
    ordered: "idle",
    sent: "idle",
    cancelled: "idle",
    superseded: "idle",
};

export function Outcome(props: { of: AuditSummary }): JSX.Element {
    return <Badge state={props.of.outcome} tone={TONES[props.of.outcome]} />;
}
