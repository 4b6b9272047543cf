import { h } from "preact";
import type { Command } from "../../api/schema";
import { stateOf } from "../../lib/progress";
import { Badge } from "../parts";

/** The state of a command. It is green only if no delivery failed. */
export function CommandBadge(props: { command: Command }): JSX.Element {
    const state = stateOf(props.command);
    return <Badge state={state} tone={state === "partly_failed" || props.command.waiting ? "warn" : undefined} />;
}
