import { Component, h } from "preact";
import { get } from "../../api/client";
import { reason } from "../../api/problem";
import { BrokenChain, type Intact, verify } from "../../lib/audit_chain";
import { count, plural } from "../../lib/time";
import { Dialog } from "../dialog";
import { CopyBlock } from "../kit/copy_block";

interface State {
    progress: string;
    intact: Intact | null;
    fault: string;
}

/** Checks that no audit record is missing or changed. */
export class Verification extends Component<{ close: () => void }, State> {
    state: State = { progress: "Reading the records…", intact: null, fault: "" };
    private readonly aborter = new AbortController();

    componentDidMount(): void {
        const read = (after: number) => get("GET /v1/audit/chain", { query: { after }, signal: this.aborter.signal });
        verify(read, (at, last) => this.setState({ progress: `Checked ${count(at)} of ${plural(last, "record")}…` })).then(
            (intact) => this.setState({ intact }),
            (error) => this.setState({ fault: `${error instanceof BrokenChain ? "The chain is broken." : "The log could not be verified."} ${reason(error)}` }),
        );
    }

    componentWillUnmount(): void {
        this.aborter.abort();
    }

    render(): JSX.Element {
        const { progress, intact, fault } = this.state;
        const removed = intact?.removed ? ` Retention has removed ${count(intact.removed)} more.` : "";
        return (
            <Dialog title="Verify the audit log" close={this.props.close}>
                <p role="status" class={intact ? "fine" : fault ? "notice bad" : "quiet"}>
                    {intact ? `The chain is intact: ${plural(intact.records, "record")}.${removed}` : fault || progress}
                </p>
                <div>
                    {intact ? <p>Save this command outside the cluster. Run it later to verify that these records have not been tampered with.</p> : null}
                    {intact ? <CopyBlock label="command" text={`muster audit verify --anchor ${intact.anchor}`} /> : null}
                </div>
            </Dialog>
        );
    }
}
