/** Targets of a dry run for which the command may fail. They still get it. */

import { h } from "preact";
import type { DryRun } from "../../api/commands";
import { plural } from "../../lib/time";

export function Warnings({ result }: { result: DryRun }): JSX.Element | null {
    if (!result.warnings) return null;
    return <div>{result.warnings.map(({ id, error }) => <p key={error.message} class="why">May fail for {plural(id.length, "agent")}: {error.message}</p>)}</div>;
}
