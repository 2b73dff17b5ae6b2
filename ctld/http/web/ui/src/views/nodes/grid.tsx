// The map of a large cluster: one cell for each node, on a canvas.
import { useLocation } from "preact-iso/router";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import type { Schemas } from "../../api";
import { useWidth } from "../../components/chart";
import { Facts, Tooltip } from "../../components/layout";
import { Badge } from "../../components/status";
import { formatPercent, pluralize } from "../../format";
import { token, useTheme } from "../../theme";
import { formatCelsius, hasProblem, measurement, nodePath, nodeStates, stepColor, stepOf, type Coloring } from "./scales";

type Group = Schemas["NodeGroup"];

/** The place of a group. Sizes are in CSS pixels, and y is the top of the label. */
interface Block {
  group: Group;
  x: number;
  y: number;
  columns: number;
  width: number;
}

interface Layout {
  blocks: Block[];
  /** The distance between neighboring cells. */
  pitch: number;
  height: number;
}

/** A node of a block, or the block's label if index is -1. */
interface Target {
  block: Block;
  index: number;
}

const labelHeight = 16;
const blockGap = 10;
const minBlockWidth = 48;
const pitches = [34, 28, 22, 18, 15, 12, 10, 8, 7, 6];
const preferredHeight = 680;
/** Browsers draw nothing on a canvas that is too large. */
const maxCanvasPixels = 16_000_000;

/** Returns the columns of a nearly square block, with full rows if the size allows. */
function chooseColumns(size: number): number {
  const least = Math.ceil(Math.sqrt(size));
  for (let columns = least; columns <= 1.5 * least; columns++) {
    if (size % columns === 0) {
      return columns;
    }
  }
  return least;
}

/** Arranges the groups in rows. Groups of similar size get the same width, so that racks line up. */
function arrange(groups: Group[], width: number, pitch: number): Layout {
  const maxColumns = Math.max(1, Math.floor(width / pitch));
  const sizes = groups.map((g) => g.names.length).sort((a, b) => a - b);
  const typicalSize = sizes[Math.floor(sizes.length / 2)];
  const gap = Math.max(blockGap, Math.round(0.7 * pitch));
  const blocks: Block[] = [];
  let x = 0;
  let y = 0;
  let height = 0;
  for (const group of groups) {
    const size = group.names.length;
    const squareColumns = chooseColumns(size > 2 * typicalSize ? size : typicalSize);
    const isFullWidth = groups.length <= 4 || squareColumns > maxColumns / 2;
    const columns = isFullWidth ? maxColumns : Math.max(squareColumns, Math.ceil(minBlockWidth / pitch));
    const blockWidth = columns * pitch;
    if (x > 0 && x + blockWidth > width) {
      x = 0;
      y = height + gap / 2;
    }
    blocks.push({ group, x, y, columns, width: blockWidth });
    height = Math.max(height, y + labelHeight + Math.ceil(size / columns) * pitch);
    x += blockWidth + gap;
  }
  return { blocks, pitch, height };
}

/** Uses the largest cells with which the map fits on a screen. */
function fit(groups: Group[], width: number): Layout {
  const pitch = pitches.find((p) => arrange(groups, width, p).height <= preferredHeight);
  return arrange(groups, width, pitch ?? pitches[pitches.length - 1]);
}

function cellBox({ pitch }: Layout, { block, index }: Target) {
  return {
    x: block.x + (index % block.columns) * pitch,
    y: block.y + labelHeight + Math.floor(index / block.columns) * pitch,
    size: pitch - Math.max(1, Math.round(pitch / 9)),
  };
}

function findTarget({ blocks, pitch }: Layout, x: number, y: number): Target | undefined {
  for (const block of blocks) {
    if (x < block.x || x >= block.x + block.width || y < block.y) {
      continue;
    }
    const row = Math.floor((y - block.y - labelHeight) / pitch);
    const index = row < 0 ? -1 : row * block.columns + Math.floor((x - block.x) / pitch);
    if (index < block.group.names.length) {
      return { block, index };
    }
  }
  return undefined;
}

/** Shortens a label from the front, because the names of racks differ at the end. */
function fitLabel(context: CanvasRenderingContext2D, label: string, width: number): string {
  let shown = label;
  for (let start = 2; start < label.length && context.measureText(shown).width > width; start++) {
    shown = "…" + label.slice(start);
  }
  return shown;
}

function draw(context: CanvasRenderingContext2D, layout: Layout, coloring: Coloring): void {
  const colors: Record<string, string> = {};
  const color = (name: string) => (colors[name] ??= token(name));
  context.font = `500 ${layout.pitch < 10 ? 10 : 11.5}px ${token("--font")}`;
  for (const block of layout.blocks) {
    const { group } = block;
    context.fillStyle = color("--text-muted");
    context.fillText(fitLabel(context, group.name, block.width + blockGap / 2), block.x, block.y + labelHeight - 4);
    group.states.forEach((state, index) => {
      const { x, y, size } = cellBox(layout, { block, index });
      const step = coloring === "state" ? undefined : stepOf(coloring, measurement(coloring, group)![index]);
      const isHollow = step === 0 || state === "off";
      const inset = isHollow ? 0.5 : 0;
      context.beginPath();
      context.roundRect(x + inset, y + inset, size - 2 * inset, size - 2 * inset, size < 9 ? 0 : size / 7);
      if (isHollow) {
        context.strokeStyle = color("--border-strong");
        context.stroke();
      } else {
        context.fillStyle = color(coloring === "state" ? nodeStates[state].color! : stepColor(coloring, step!));
        context.fill();
      }
    });
  }
  // Outlines reach beyond their cells, so they come last. Their shape does not depend on color vision.
  context.lineWidth = layout.pitch < 10 ? 1.5 : 2;
  for (const block of layout.blocks) {
    block.group.states.forEach((state, index) => {
      if (!hasProblem(state, block.group.conditions[index])) {
        return;
      }
      const { x, y, size } = cellBox(layout, { block, index });
      context.strokeStyle = color(state === "down" ? "--node-down-outline" : "--node-warn-outline");
      context.beginPath();
      context.roundRect(x, y, size, size, size / 7);
      if (state === "down") {
        context.moveTo(x, y + size);
        context.lineTo(x + size, y);
      }
      context.stroke();
    });
  }
}

/** Leaves room for the outlines at the edges of the canvas. */
const margin = 2;

export function NodeGrid({ groups, coloring, onGroup }: { groups: Group[]; coloring: Coloring; onGroup(name: string): void }) {
  const [container, width] = useWidth<HTMLDivElement>();
  const canvas = useRef<HTMLCanvasElement>(null);
  const [pointer, setPointer] = useState<MouseEvent>();
  const { route } = useLocation();
  const theme = useTheme();
  const layout = useMemo(() => fit(groups, width - 2 * margin), [groups, width]);
  const height = width > 0 ? layout.height + margin : 0;

  useLayoutEffect(() => {
    if (width === 0) {
      return;
    }
    const scale = Math.min(devicePixelRatio, Math.sqrt(maxCanvasPixels / (width * height)));
    canvas.current!.width = width * scale;
    canvas.current!.height = height * scale;
    const context = canvas.current!.getContext("2d")!;
    context.scale(scale, scale);
    context.translate(margin, 0);
    draw(context, layout, coloring);
  }, [layout, coloring, theme]);

  const targetOf = (event: MouseEvent) => {
    const bounds = canvas.current!.getBoundingClientRect();
    return findTarget(layout, event.clientX - bounds.left - margin, event.clientY - bounds.top);
  };
  const open = (event: MouseEvent) => {
    const target = targetOf(event);
    if (!target) {
      return;
    }
    // A finger cannot pick a small cell, so a tap first enlarges the group.
    const isImprecise = matchMedia("(pointer: coarse)").matches && layout.pitch < 18 && groups.length > 1;
    if (target.index < 0 || isImprecise) {
      setPointer(undefined);
      onGroup(target.block.group.name);
    } else {
      route(nodePath(target.block.group.names[target.index]));
    }
  };

  const hovered = pointer && targetOf(pointer);
  const box = hovered && hovered.index >= 0 && cellBox(layout, hovered);
  return (
    <div ref={container} class="node-grid">
      <canvas
        ref={canvas}
        role="img"
        aria-label={`Map of the nodes in ${pluralize(groups.length, "group")}. The table has the same data.`}
        style={{ height: `${height}px`, cursor: hovered ? "pointer" : "default" }}
        onMouseMove={setPointer}
        onMouseLeave={() => setPointer(undefined)}
        onClick={open}
      />
      {box && <i style={{ left: `${box.x + margin}px`, top: `${box.y}px`, width: `${box.size}px`, height: `${box.size}px` }} />}
      {hovered && (
        <Tooltip x={pointer.clientX} y={pointer.clientY}>
          {box ? <NodeTip group={hovered.block.group} index={hovered.index} /> : <GroupTip group={hovered.block.group} />}
        </Tooltip>
      )}
    </div>
  );
}

function GroupTip({ group }: { group: Group }) {
  return (
    <>
      <strong>{group.name}</strong>
      <div class="muted">Click to show only its {pluralize(group.names.length, "node")}.</div>
    </>
  );
}

function NodeTip({ group, index }: { group: Group; index: number }) {
  const state = nodeStates[group.states[index]];
  const utilization = group.utilization_percent[index];
  const celsius = group.temperature_celsius[index];
  return (
    <div class="node-tip">
      <div class="row">
        <strong>{group.names[index]}</strong>
        <span class="muted">{group.name}</span>
        <Badge tone={state.tone}>{state.label}</Badge>
      </div>
      <Facts
        items={[
          ["GPUs", group.gpus_total[index] > 0 && `${group.gpus_allocated[index]} of ${group.gpus_total[index]} allocated`],
          ["CPUs", `${group.cpus_allocated[index]} of ${group.cpus_total[index]} allocated`],
          ["Utilization", utilization < 0 ? "Not measured" : formatPercent(utilization)],
          ["Temperature", celsius >= 0 && formatCelsius(celsius)],
          ["Health", group.conditions[index] > 0 && pluralize(group.conditions[index], "open condition")],
        ]}
      />
    </div>
  );
}
