/** One cell for each agent of a command. The cells are on a canvas: 50,000 elements would block the page for seconds. */

import { Component, h } from "preact";
import { CANARIES, type Cell, DONE, FAILED, failuresInWords, type Wave } from "../../lib/progress";
import { count } from "../../lib/time";
import { Dialog } from "../dialog";
import { tone } from "../parts";

/** Distance between two cells in pixels, by the largest number of agents for which it applies. */
const PITCHES = [[200, 24], [1_000, 14], [5_000, 8], [20_000, 5], [Infinity, 3]];

/** Smallest distance at which a cell has room for a sign, and can be hit. A click on smaller cells enlarges them. */
const WITH_SIGN = 14;

/** Number of cells that are enlarged at a time, and their distance. */
const ENLARGED = 200;
const ENLARGED_PITCH = 28;

type Select = (agent: string) => void;

export function Waves(props: { waves: Wave[]; select: Select }): JSX.Element {
    const total = props.waves.reduce((sum, wave) => sum + wave.cells.length, 0);
    const row = ({ title, cells, note }: Wave) => {
        if (cells.length === 0) return <li key={title}><p><b>{title}</b></p><p class="quiet">{note ?? ""}</p></li>;
        // The canaries of a large rollout keep large cells.
        const [, pitch] = PITCHES.find(([most]) => (title.startsWith(CANARIES) ? cells.length : total) <= most) ?? PITCHES[0];
        const among = (stages: string[]) => cells.reduce((sum, cell) => sum + Number(stages.includes(cell.stage)), 0);
        const [done, failed] = [`${count(among(DONE))} of ${count(cells.length)}`, failuresInWords((stage) => among([stage]))];
        return (
            <li key={title}>
                <p><b>{title}</b> <span class="quiet">{done}{failed ? "," : ""}</span>{failed ? <span class="bad-text"> {failed}</span> : null}</p>
                <Row cells={cells} pitch={pitch} title={title} label={`${title}: ${done} done, ${failed || "0 failed"}`} select={props.select} />
                {note ? <p class="quiet note">{note}</p> : null}
            </li>
        );
    };
    return <ol class="waves">{props.waves.map(row)}</ol>;
}

function idOf(cell: Cell): string {
    return String(cell.agent).padStart(3, "0");
}

interface Props {
    cells: Cell[];
    pitch: number;
    label: string;
    /** Gets the position of the cell that was clicked. */
    choose: (index: number) => void;
}

type RowProps = Omit<Props, "choose"> & { title: string; select: Select };

class Row extends Component<RowProps, { first: number | null }> {
    /** `first`: position of the first enlarged cell. */
    state: { first: number | null } = { first: null };

    private enlarge(first: number): void {
        this.setState({ first: Math.max(0, Math.min(first, this.props.cells.length - ENLARGED)) });
    }

    private enlarged(first: number): JSX.Element {
        const { cells, title, select } = this.props;
        const part = cells.slice(first, first + ENLARGED);
        const range = `${count(first + 1)} to ${count(first + part.length)} of ${count(cells.length)}`;
        return (
            <Dialog title={`${title}: ${range}`} close={() => this.setState({ first: null })}>
                <Cells cells={part} pitch={ENLARGED_PITCH} label={range} choose={(index) => select(idOf(part[index]))} />
                <footer>
                    <button type="button" disabled={first === 0} onClick={() => this.enlarge(first - ENLARGED)}>Previous</button>
                    <button type="button" disabled={first + ENLARGED >= cells.length} onClick={() => this.enlarge(first + ENLARGED)}>Next</button>
                </footer>
            </Dialog>
        );
    }

    render(): JSX.Element {
        const [{ cells, pitch, label, select }, { first }] = [this.props, this.state];
        const isSmall = pitch < WITH_SIGN;
        const choose = (index: number) => (isSmall ? this.enlarge(index - ENLARGED / 2) : select(idOf(cells[index])));
        return (
            <div>
                <div class={isSmall ? "small-cells" : ""}><Cells cells={cells} pitch={pitch} label={label} choose={choose} /></div>
                {first === null ? null : this.enlarged(first)}
            </div>
        );
    }
}

class Cells extends Component<Props, object> {
    private canvas: HTMLCanvasElement | undefined;
    private columns = 1;
    private readonly redraw = () => this.draw();
    private readonly scheme = window.matchMedia("(prefers-color-scheme: dark)");
    // Drawing changes the height, which an observer must not do in its own frame.
    private readonly resizes = new ResizeObserver(() => window.requestAnimationFrame(() => this.columns === this.fittingColumns() || this.draw()));

    componentDidMount(): void {
        this.scheme.addEventListener("change", this.redraw);
        if (this.base) this.resizes.observe(this.base);
        this.draw();
    }

    /** A refresh often changes no cell. */
    componentDidUpdate(previous: Props): void {
        const { cells, pitch } = this.props;
        const isSame = pitch === previous.pitch && cells.length === previous.cells.length
            && cells.every((cell, index) => cell.stage === previous.cells[index].stage);
        if (!isSame) this.draw();
    }

    componentWillUnmount(): void {
        this.scheme.removeEventListener("change", this.redraw);
        this.resizes.disconnect();
    }

    private fittingColumns(): number {
        return Math.max(1, Math.floor((this.base?.clientWidth ?? 0) / this.props.pitch));
    }

    private draw(): void {
        const { canvas } = this;
        const context = canvas?.getContext("2d");
        if (!canvas || !context || !this.base?.clientWidth) return;
        const { cells, pitch } = this.props;
        this.columns = this.fittingColumns();
        const [width, height] = [Math.min(cells.length, this.columns) * pitch, Math.ceil(cells.length / this.columns) * pitch];
        const scale = Math.ceil(window.devicePixelRatio);
        Object.assign(canvas, { width: width * scale, height: height * scale });
        canvas.style.width = `${width}px`;
        context.scale(scale, scale);
        const style = getComputedStyle(canvas);
        const colour = (name: string) => style.getPropertyValue(`--${name}`);
        const size = pitch - Math.max(1, Math.round(pitch / 8));
        let stage = "";
        Object.assign(context, { strokeStyle: colour("surface"), lineWidth: size / 9, lineCap: "round", lineJoin: "round" });
        cells.forEach((cell, index) => {
            if (cell.stage !== stage) context.fillStyle = colour(colourOf(cell.stage));
            stage = cell.stage;
            const [x, y] = [(index % this.columns) * pitch, Math.floor(index / this.columns) * pitch];
            context.fillRect(x, y, size, size);
            if (pitch >= WITH_SIGN) drawSign(context, stage, (u, v) => [x + u * size, y + v * size]);
        });
    }

    private indexAt({ offsetX, offsetY }: MouseEvent): number {
        const { pitch } = this.props;
        return Math.floor(offsetY / pitch) * this.columns + Math.min(this.columns - 1, Math.floor(offsetX / pitch));
    }

    render(): JSX.Element {
        const hold = (element?: Element) => {
            this.canvas = element as HTMLCanvasElement | undefined;
        };
        const point = (event: MouseEvent) => {
            const cell = this.props.cells[this.indexAt(event)];
            if (this.canvas) this.canvas.title = cell ? `Agent ${idOf(cell)}: ${cell.stage}` : "";
        };
        const click = (event: MouseEvent) => {
            const index = this.indexAt(event);
            if (this.props.cells[index]) this.props.choose(index);
        };
        // The table below the waves opens the same evidence with the keyboard.
        return <div class="cells" role="img" aria-label={this.props.label}><canvas ref={hold} onMouseMove={point} onClick={click} /></div>;
    }
}

/** Returns the variable with the colour of a stage. */
function colourOf(stage: string): string {
    return stage === "held" ? "line-control" : tone(stage);
}

/** Draws a tick or a cross, so that the result does not depend on colour. `at` converts fractions of the cell to pixels. */
function drawSign(context: CanvasRenderingContext2D, stage: string, at: (u: number, v: number) => [number, number]): void {
    const tick = [[at(0.28, 0.52), at(0.44, 0.68), at(0.72, 0.34)]];
    const cross = [[at(0.32, 0.32), at(0.68, 0.68)], [at(0.68, 0.32), at(0.32, 0.68)]];
    for (const line of DONE.includes(stage) ? tick : FAILED.includes(stage) ? cross : []) {
        context.beginPath();
        for (const point of line) context.lineTo(...point);
        context.stroke();
    }
}
