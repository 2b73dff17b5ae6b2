import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import "uplot/dist/uPlot.min.css";
import { formatCount, formatTime, missing } from "../format";
import { token, useTheme } from "../theme";
import type { Timestamp } from "../time";
import { Legend } from "./layout";

/** Returns a ref for an element, and the element's current width in CSS pixels. */
export function useWidth<E extends HTMLElement>() {
  const ref = useRef<E>(null);
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([entry]) => setWidth(Math.floor(entry.contentRect.width)));
    observer.observe(ref.current!);
    return () => observer.disconnect();
  }, []);
  return [ref, width] as const;
}

/** Returns the design token for the category with the given number. */
export function seriesColor(index: number): string {
  return `--series-${(index % 8) + 1}`;
}

export interface Series {
  label: string;
  /** A design token, such as "--accent-fill". */
  color: string;
  /** One value for each time. null leaves a gap. */
  values: (number | null)[];
  style?: "line" | "area" | "dashed";
}

interface TimeChartProps {
  label: string;
  /** Ascending. */
  times: Timestamp[];
  series: Series[];
  format?(value: number): string;
  /** The least upper end of the value axis. */
  max?: number;
  height?: number;
}

/** Draws values over time. The legend shows the values under the pointer, or else the latest. */
export function TimeChart({ label, times, series, format = formatCount, max = 1, height = 200 }: TimeChartProps) {
  const [container, width] = useWidth<HTMLDivElement>();
  const plot = useRef<uPlot | undefined>(undefined);
  const [hovered, setHovered] = useState<number | null>(null);
  const theme = useTheme();
  const data: uPlot.AlignedData = [times.map(Date.parse), ...series.map((s) => s.values)];

  useEffect(() => {
    if (width === 0) {
      return;
    }
    const axis = { stroke: token("--text-muted"), font: `11px ${token("--font")}`, ticks: { show: false } };
    const options: uPlot.Options = {
      width,
      height,
      ms: 1,
      legend: { show: false },
      cursor: { y: false, drag: { x: false } },
      scales: {
        x: { range: (p, first, last) => (p.data[0].length === 1 ? [p.data[0][0] - 60_000, p.data[0][0]] : [first, last]) },
        y: { range: (_plot, _min, highest) => [0, Math.max(highest ?? 0, max) * 1.04] },
      },
      axes: [
        { ...axis, grid: { show: false }, size: 26, space: 90, values: (_plot, ticks, _axis, _space, step) => ticks.map((t) => formatTick(t, step)) },
        { ...axis, grid: { stroke: token("--border"), width: 1 }, size: 56, incrs: wholeSteps, values: (_plot, ticks) => ticks.map(format) },
      ],
      series: [
        {},
        ...series.map((s) => ({
          stroke: token(s.color),
          width: 1.75,
          fill: s.style === "area" ? token(s.color) + "2b" : undefined,
          dash: s.style === "dashed" ? [5, 4] : undefined,
          points: { show: (p: uPlot) => p.data[0].length === 1 },
        })),
      ],
      hooks: { setCursor: [(p) => setHovered(p.cursor.idx ?? null)] },
    };
    plot.current = new uPlot(options, data, container.current!);
    return () => plot.current?.destroy();
  }, [width, height, theme, max, series.map((s) => s.label).join()]);
  useEffect(() => plot.current?.setData(data), [times, series]);

  const index = hovered ?? times.length - 1;
  const legend = series.map((s) => ({ label: s.label, color: s.color, value: s.values[index] == null ? missing : format(s.values[index]) }));
  return (
    <div class="chart">
      <div ref={container} role="img" aria-label={label} style={{ height: `${height}px` }} />
      <div class="row">
        <Legend items={legend} />
        <span class="spacer" />
        <span class="small muted">{formatTime(times[index])}</span>
      </div>
    </div>
  );
}

const wholeSteps = Array.from({ length: 10 }, (_, exponent) => [1, 2, 5].map((n) => n * 10 ** exponent)).flat();

/** Labels a tick of a time axis whose ticks are stepMs apart. */
export function formatTick(ms: number, stepMs: number): string {
  const date = new Date(ms);
  const clock = date.toTimeString().slice(0, stepMs < 60_000 ? 8 : 5);
  return clock === "00:00" ? date.toLocaleDateString("en-US", { month: "short", day: "numeric" }) : clock;
}
