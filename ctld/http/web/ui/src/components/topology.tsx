// A diagram of a node: its NUMA domains, PCIe switches, NICs, GPUs, and the links between the GPUs.
import type { Schemas } from "../api";
import { useWidth } from "./chart";
import type { Tone } from "./status";
import "./topology.css";

type Domain = Schemas["TopologyDomain"];
type Branch = Schemas["TopologyBranch"];
type Fabric = Schemas["TopologyFabric"];
type GPU = Schemas["TopologyGPU"];

/** The appearance of one GPU. A GPU without a mark is drawn faintly. */
export interface GPUMark {
  tone: Tone;
  /** The main text, of up to 9 characters, such as "97%". */
  label: string;
  /** A second line of up to 12 characters. It defaults to the GPU's type. */
  detail?: string;
  /** Fills a bar, from 0 to 100. */
  percent?: number;
}

type Marks = Record<string, GPUMark | undefined>;

// Sizes in CSS pixels.
const gap = 8;
const minPitch = 82;
const maxPitch = 132;
const domainHeight = 30;
const wireLength = 16;
const lineHeight = 16;
const gpuHeight = 74;
const fabricHeight = 22;
const charWidth = 6.3;

/** A branch, or the part of it that fits in a row. start counts the GPUs to its left. */
interface Column extends Branch {
  domain: Domain;
  start: number;
}

interface TopologyProps {
  label: string;
  topology: Schemas["NodeTopology"];
  /** By GPU name, such as "gpu3". */
  marks: Marks;
}

export function Topology({ label, topology, marks }: TopologyProps) {
  const [container, width] = useWidth<HTMLDivElement>();
  const total = topology.domains.flatMap((d) => d.branches.flatMap((b) => b.gpus)).length;
  // Rows of a power of two keep the usual groups of GPUs together.
  const fitting = Math.max(1, Math.floor((width + gap) / minPitch));
  const perRow = total <= fitting ? total : 2 ** Math.floor(Math.log2(fitting));
  const pitch = Math.min(maxPitch, (width + gap) / perRow);
  const otherNICs = [...topology.domains.flatMap((d) => d.nics), ...topology.other_nics];
  return (
    <div class="topology" ref={container} role="group" aria-label={label}>
      {width > 0 && packRows(topology.domains, perRow).map((columns) => <Row columns={columns} fabrics={topology.fabrics} marks={marks} pitch={pitch} />)}
      {otherNICs.length > 0 && (
        <p class="small muted">NICs that share no switch with a GPU: {otherNICs.map((nic) => (nic.role ? `${nic.name} (${nic.role})` : nic.name)).join(", ")}</p>
      )}
    </div>
  );
}

function packRows(domains: Domain[], perRow: number): Column[][] {
  const rows: Column[][] = [];
  let used = perRow;
  for (const domain of domains) {
    for (const branch of domain.branches) {
      for (let first = 0; first < branch.gpus.length; first += perRow) {
        const gpus = branch.gpus.slice(first, first + perRow);
        if (used + gpus.length > perRow) {
          rows.push([]);
          used = 0;
        }
        rows[rows.length - 1].push({ ...branch, gpus, domain, start: used });
        used += gpus.length;
      }
    }
  }
  return rows;
}

function Row({ columns, fabrics, marks, pitch }: { columns: Column[]; fabrics: Fabric[]; marks: Marks; pitch: number }) {
  const gpus = columns.flatMap((c) => c.gpus);
  const switches = columns.filter((c) => c.switch);
  const switchTop = domainHeight + wireLength;
  const switchHeight = gap + lineHeight * (1 + Math.max(0, ...switches.map((c) => c.nics.length)));
  const gpuTop = switches.length > 0 ? switchTop + switchHeight + wireLength : switchTop;
  const buses = placeFabrics(fabrics, gpus);
  const laneTop = (lane: number) => gpuTop + gpuHeight + wireLength + lane * (fabricHeight + gap);
  const height = Math.max(gpuTop + gpuHeight, ...buses.map((bus) => laneTop(bus.lane) + fabricHeight));
  const center = (position: number) => position * pitch + (pitch - gap) / 2;
  const box = (start: number, count: number) => ({ x: start * pitch, width: count * pitch - gap });

  return (
    <svg width={gpus.length * pitch - gap} height={height} role="img" aria-label={describeRow(columns, fabrics, marks)}>
      {columns.map((c) => (
        <g class="wire">
          {c.switch && <path d={`M${center(c.start + (c.gpus.length - 1) / 2)} ${domainHeight}V${switchTop}`} />}
          {c.gpus.map((_, i) => (
            <path d={`M${center(c.start + i)} ${c.switch ? switchTop : domainHeight}V${gpuTop}`} />
          ))}
        </g>
      ))}
      {buses.map(({ positions, lane }) => positions.map((p) => <path class="fabric-wire" d={`M${center(p)} ${gpuTop + gpuHeight}V${laneTop(lane)}`} />))}
      {[...new Set(columns.map((c) => c.domain))].map((domain) => {
        const own = columns.filter((c) => c.domain === domain);
        return <Box kind="domain" {...box(own[0].start, own.flatMap((c) => c.gpus).length)} y={0} height={domainHeight} lines={[domainLabel(domain)]} />;
      })}
      {switches.map((c) => (
        <Box kind="switch" {...box(c.start, c.gpus.length)} y={switchTop} height={switchHeight} lines={["PCIe switch", ...c.nics.map((nic) => nic.name)]} />
      ))}
      {buses.map(({ fabric, positions, lane }) => (
        <Box kind="fabric" {...box(positions[0], positions[positions.length - 1] - positions[0] + 1)} y={laneTop(lane)} height={fabricHeight} lines={[fabricLabel(fabric)]} />
      ))}
      {gpus.map((gpu, i) => (
        <GPUTile key={gpu.name} gpu={gpu} mark={marks[gpu.name]} {...box(i, 1)} y={gpuTop} />
      ))}
    </svg>
  );
}

/** Gives each fabric of a row's GPUs the first lane in which it overlaps no other. */
function placeFabrics(fabrics: Fabric[], gpus: GPU[]) {
  const laneEnds: number[] = [];
  return fabrics
    .map((fabric) => ({ fabric, positions: gpus.flatMap((gpu, i) => (fabric.gpus.includes(gpu.name) ? [i] : [])) }))
    .filter(({ positions }) => positions.length > 0)
    .map(({ fabric, positions }) => {
      const free = laneEnds.findIndex((end) => end < positions[0]);
      const lane = free < 0 ? laneEnds.length : free;
      laneEnds[lane] = positions[positions.length - 1];
      return { fabric, positions, lane };
    });
}

function domainLabel({ socket, cores }: Domain): string {
  const name = socket === undefined ? (cores ? "NUMA domain" : "CPU") : `Socket ${socket}`;
  return cores ? `${name} · cores ${cores}` : name;
}

function fabricLabel({ kind, min_links, max_links, full_mesh, gpus }: Fabric): string {
  const links = min_links === max_links ? `×${max_links}` : `×${min_links}–${max_links}`;
  return gpus.length > 2 ? `${kind} ${links} · ${full_mesh ? "full" : "partial"} mesh of ${gpus.length} GPUs` : `${kind} ${links}`;
}

function describeRow(columns: Column[], fabrics: Fabric[], marks: Marks): string {
  const describe = (c: Column, { name }: GPU) => {
    const fabric = fabrics.find((f) => f.gpus.includes(name));
    return [name, marks[name]?.label, marks[name]?.detail, domainLabel(c.domain), ...c.nics.map((nic) => `near ${nic.name}`), fabric?.kind].filter(Boolean).join(", ");
  };
  return columns.flatMap((c) => c.gpus.map((gpu) => describe(c, gpu))).join(". ");
}

/** Shortens a text to a width, because SVG has no text-overflow. Parts after a dot are dropped first. */
function fit(text: string, width: number): string {
  const length = Math.floor((width - 4) / charWidth);
  const candidate = text.length <= length ? text : text.split(" · ")[0];
  return candidate.length <= length ? candidate : candidate.slice(0, length - 1) + "…";
}

function Box({ kind, x, y, width, height, lines }: { kind: string; x: number; y: number; width: number; height: number; lines: string[] }) {
  const top = y + (height - lines.length * lineHeight) / 2;
  return (
    <g class={kind}>
      <title>{lines.join(", ")}</title>
      <rect x={x} y={y} width={width} height={height} rx={6} />
      {lines.map((line, i) => (
        <text class={i > 0 ? "nic" : undefined} x={x + width / 2} y={top + i * lineHeight + 12}>
          {fit(line, width)}
        </text>
      ))}
    </g>
  );
}

function GPUTile({ gpu, mark, x, y, width }: { gpu: GPU; mark?: GPUMark; x: number; y: number; width: number }) {
  const barWidth = width - 2 * gap;
  return (
    <g class={mark ? `gpu marked tone-${mark.tone}` : "gpu"} transform={`translate(${x} ${y})`}>
      <title>{[gpu.name, gpu.type, mark?.label, mark?.detail].filter(Boolean).join(", ")}</title>
      <rect width={width} height={gpuHeight} rx={6} />
      <text x={width / 2} y={mark ? 17 : gpu.type ? 33 : 41}>{gpu.name}</text>
      {mark && <text class="value" x={width / 2} y={38}>{mark.label}</text>}
      <text x={width / 2} y={mark ? 54 : 49}>{fit(mark?.detail ?? gpu.type ?? "", width)}</text>
      {mark?.percent !== undefined && (
        <>
          <rect class="track" x={gap} y={62} width={barWidth} height={4} rx={2} />
          <rect class="fill" x={gap} y={62} width={(barWidth * Math.min(mark.percent, 100)) / 100} height={4} rx={2} />
        </>
      )}
    </g>
  );
}
