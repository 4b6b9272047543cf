/**
 * A text field with line numbers and colours. The field itself is transparent, and the lines on the screen are drawn
 * behind it. So selection, undo and screen readers are those of the browser.
 */

import { Component, h } from "preact";
import { highlight, lineStarts } from "../../lib/editor/highlight";
import { value } from "../parts";

interface Props {
    label: string;
    text: string;
    isXml: boolean;
    /** Numbers of the lines with a finding. */
    marked: Set<number>;
    /** Without it, the text is read-only. */
    edit: ((text: string) => void) | undefined;
}

/** Height of a line in pixels, as in the style sheet. */
const LINE_HEIGHT = 20;

/** Lines that are drawn: more than fit into the largest height of the style sheet. */
const DRAWN = 48;

export class CodeArea extends Component<Props, { top: number; left: number }> {
    state = { top: 0, left: 0 };
    private area: HTMLTextAreaElement | undefined;
    private indexed = { text: "", starts: [0] };

    private readonly hold = (element?: Element) => {
        this.area = element as HTMLTextAreaElement | undefined;
    };

    private readonly follow = () => {
        if (this.area) this.setState({ top: this.area.scrollTop, left: this.area.scrollLeft });
    };

    componentDidMount(): void {
        // Preact removes an attribute whose value is false.
        if (this.area) Object.assign(this.area, { spellcheck: false, autocapitalize: "off" });
        this.follow();
    }

    private starts(): number[] {
        const { text } = this.props;
        if (this.indexed.text !== text) this.indexed = { text, starts: lineStarts(text) };
        return this.indexed.starts;
    }

    /** Selects a line, and scrolls to it. */
    select(line: number): void {
        const { area } = this;
        const starts = this.starts();
        if (!area || line > starts.length) return;
        area.focus();
        area.setSelectionRange(starts[line - 1], (starts[line] ?? area.value.length + 1) - 1);
        area.scrollTop = (line - 4) * LINE_HEIGHT;
    }

    render(): JSX.Element {
        const { label, text, isXml, marked, edit } = this.props;
        const { top, left } = this.state;
        const starts = this.starts();
        const first = Math.max(0, Math.min(Math.floor(top / LINE_HEIGHT) - 1, starts.length - 1));
        const numbers = starts.slice(first, first + DRAWN).map((_, index) => first + index + 1);
        const [start, end] = [starts[first], starts[first + DRAWN] ?? text.length];
        const spans = isXml ? highlight(text, start, end) : [{ text: text.slice(start, end), kind: "" }];
        const shift = first * LINE_HEIGHT - top;
        return (
            <div class="code-area" style={{ height: `${(starts.length + 2) * LINE_HEIGHT}px` }}>
                <div class="gutter" aria-hidden="true" style={{ width: `${String(starts.length).length + 3}ch` }}>
                    <div style={{ transform: `translateY(${shift}px)` }}>
                        {numbers.map((number) => <div class={marked.has(number) ? "marked" : ""}>{number}</div>)}
                    </div>
                </div>
                <div class="sheet">
                    <div class="colours" aria-hidden="true" style={{ transform: `translate(${-left}px, ${shift}px)` }}>
                        {spans.map((span) => <span class={`xml-${span.kind}`}>{span.text}</span>)}
                    </div>
                    <textarea
                        ref={this.hold}
                        aria-label={label}
                        aria-describedby="findings"
                        wrap="off"
                        readOnly={!edit}
                        value={text}
                        onInput={(event) => edit?.(value(event))}
                        onScroll={this.follow}
                    />
                </div>
            </div>
        );
    }
}
