// Draws the Gantt chart on a canvas. Coordinates are CSS pixels.
import { formatTick } from "../../components/chart";
import { token } from "../../theme";
import type { Timestamp } from "../../time";
import { reservationTitle, type Coloring, type Plan, type PlanEvent, type PlanJob, type Reservation } from "./plan";

export const axisHeight = 28;

interface Box {
  x: number;
  y: number;
  width: number;
  height: number;
}

/** Maps times and rows to pixels. */
export interface Scale {
  width: number;
  rowHeight: number;
  x(time: Timestamp): number;
  y(row: number): number;
}

export function rowHeightFor(rows: number): number {
  return Math.max(22, Math.min(96, Math.floor(620 / rows)));
}

export function newScale(plan: Plan, width: number): Scale {
  const rowHeight = rowHeightFor(plan.rows.length);
  const [from, to] = [plan.from, plan.to].map(Date.parse);
  return {
    width,
    rowHeight,
    x: (time) => ((Math.min(Math.max(Date.parse(time), from), to) - from) / (to - from)) * width,
    y: (row) => axisHeight + row * rowHeight,
  };
}

/** Returns a box for each span. A missing end is beyond the right edge. */
function boxesOf(scale: Scale, { start, end }: { start: Timestamp; end?: Timestamp }, spans: PlanJob["spans"]): Box[] {
  const x = scale.x(start);
  const width = Math.max(2, (end ? scale.x(end) : scale.width) - x);
  return spans.map(({ top, bottom }) => ({ x, width, y: scale.y(top), height: (bottom - top) * scale.rowHeight }));
}

const markerWidth = 12;

/** Returns the boxes that mark the beginning of an incident. */
function markersOf(scale: Scale, event: PlanEvent): Box[] {
  return boxesOf(scale, event, event.spans).map((box) => ({ ...box, x: box.x - markerWidth / 2, width: markerWidth }));
}

/** Returns the top of a reservation's box, which is drawn over the jobs. It has room for a title if the jobs' labels keep theirs. */
function bannerOf(box: Box): Box {
  return { ...box, height: box.height >= 3 * lineHeight ? lineHeight + 2 : Math.min(4, box.height) };
}

export type Target = { job: PlanJob } | { event: PlanEvent } | { reservation: Reservation; period: Reservation["periods"][number] } | { row: number; step: number };

/** Returns the topmost object at a point. */
export function findTarget(plan: Plan, scale: Scale, x: number, y: number): Target | undefined {
  const contains = (box: Box) => x >= box.x && x <= box.x + box.width && y >= box.y && y <= box.y + box.height;
  const incident = plan.past.events.find((e) => e.incident && markersOf(scale, e).some(contains));
  if (incident) {
    return { event: incident };
  }
  const findReservation = (part: (box: Box) => Box): Target | undefined => {
    for (const reservation of plan.reservations) {
      const period = reservation.periods.find((p) => p.start < plan.to && boxesOf(scale, p, reservation.spans).map(part).some(contains));
      if (period) {
        return { reservation, period };
      }
    }
  };
  const banner = findReservation(bannerOf);
  if (banner) {
    return banner;
  }
  const job = plan.jobs.filter((j) => boxesOf(scale, j, j.spans).some(contains)).pop();
  if (job) {
    return { job };
  }
  const event = plan.past.events.find((e) => !e.incident && boxesOf(scale, e, e.spans).some(contains));
  if (event) {
    return { event };
  }
  const reserved = findReservation((box) => box);
  if (reserved) {
    return reserved;
  }
  const row = Math.floor((y - axisHeight) / scale.rowHeight);
  if (!plan.rows[row]) {
    return undefined;
  }
  const steps = Math.max(plan.rows[row].running_load_percent.length, plan.rows[row].planned_load_percent.length);
  return { row, step: Math.floor((x / scale.width) * steps) };
}

const minuteMs = 60_000;
const tickMinutes = [1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720, 1440, 2880, 10080, 43200, 129600];
const minTickGap = 76;
const minLabelWidth = 14;
/** Narrower bars show only the job ID. */
const minNameWidth = 64;
const lineHeight = 15;

class Painter {
  private readonly tokens = new Map<string, string>();
  private readonly nowX: number;
  private readonly bottom: number;

  constructor(
    private readonly ctx: CanvasRenderingContext2D,
    private readonly plan: Plan,
    private readonly scale: Scale,
  ) {
    this.nowX = Math.round(scale.x(plan.now));
    this.bottom = scale.y(plan.rows.length);
    ctx.textBaseline = "middle";
  }

  private token(name: string): string {
    if (!this.tokens.has(name)) {
      this.tokens.set(name, token(name));
    }
    return this.tokens.get(name)!;
  }

  private fill({ x, y, width, height }: Box, color: string, alpha = 1) {
    this.ctx.globalAlpha = alpha;
    this.ctx.fillStyle = this.token(color);
    this.ctx.fillRect(x, y, width, height);
    this.ctx.globalAlpha = 1;
  }

  /** Writes a line of text, shortened to the given width. */
  private text(text: string, x: number, y: number, width: number, color: string, weight = 500) {
    const { ctx } = this;
    ctx.font = `${weight} 11.5px ${this.token("--font")}`;
    ctx.fillStyle = this.token(color);
    const needed = ctx.measureText(text).width;
    const fitting = Math.floor((text.length * width) / needed) - 2;
    if (needed <= width) {
      ctx.fillText(text, x, y);
    } else if (fitting >= 4) {
      ctx.fillText(text.slice(0, fitting).trimEnd() + "…", x, y, width);
    }
  }

  private hatch(box: Box, color: string, alpha: number) {
    const { ctx } = this;
    const gap = 7;
    ctx.save();
    ctx.beginPath();
    ctx.rect(box.x, box.y, box.width, box.height);
    ctx.clip();
    ctx.beginPath();
    for (let x = box.x - box.height; x < box.x + box.width; x += gap) {
      ctx.moveTo(x, box.y + box.height);
      ctx.lineTo(x + box.height, box.y);
    }
    ctx.globalAlpha = alpha;
    ctx.strokeStyle = this.token(color);
    ctx.stroke();
    ctx.restore();
  }

  drawGrid() {
    const { plan, scale, nowX, bottom } = this;
    this.fill({ x: 0, y: axisHeight, width: nowX, height: bottom - axisHeight }, "--surface-2", 0.6);
    plan.rows.forEach((row, i) => {
      if (row.unavailable === row.node_count) {
        const box = { x: nowX, y: scale.y(i), width: scale.width - nowX, height: scale.rowHeight };
        this.fill(box, "--bad-soft", 0.7);
        this.hatch(box, "--bad-fill", 0.15);
      }
      const startsGroup = i === 0 || row.group !== plan.rows[i - 1].group;
      this.fill({ x: 0, y: scale.y(i), width: scale.width, height: 1 }, startsGroup ? "--border-strong" : "--border");
    });
    const [from, to] = [plan.from, plan.to].map(Date.parse);
    const msPerPixel = (to - from) / scale.width;
    const step = minuteMs * (tickMinutes.find((minutes) => minutes * minuteMs >= minTickGap * msPerPixel) ?? Math.max(...tickMinutes));
    const zoneOffset = new Date(plan.now).getTimezoneOffset() * minuteMs;
    for (let time = Math.ceil((from - zoneOffset) / step) * step + zoneOffset; time < to; time += step) {
      const x = Math.round(scale.x(new Date(time).toISOString()));
      this.fill({ x, y: axisHeight, width: 1, height: bottom - axisHeight }, "--border", 0.7);
      if (x > 20 && x < scale.width - 20 && Math.abs(x - nowX) > 40) {
        this.ctx.textAlign = "center";
        this.text(formatTick(time, step), x, axisHeight / 2, minTickGap, "--text-muted", 400);
        this.ctx.textAlign = "left";
      }
    }
  }

  /** Stacks the jobs without a bar on the bottom of their rows. */
  drawLoads() {
    const { scale } = this;
    const usable = scale.rowHeight - 2;
    const heightOf = (percent = 0) => (percent > 0 ? Math.max(1.5, (Math.min(percent, 100) / 100) * usable) : 0);
    this.plan.rows.forEach(({ running_load_percent: running, planned_load_percent: planned }, row) => {
      const steps = Math.max(running.length, planned.length);
      const base = scale.y(row + 1);
      for (let step = 0; step < steps; step++) {
        const x = Math.round((step * scale.width) / steps);
        const width = Math.round(((step + 1) * scale.width) / steps) - x;
        const lower = heightOf(running[step]);
        const upper = Math.min(heightOf(planned[step]), usable - lower);
        this.fill({ x, width, y: base - lower, height: lower }, "--accent-fill", x + width / 2 < this.nowX ? 0.65 : 0.42);
        this.fill({ x, width, y: base - lower - upper, height: upper }, "--accent-fill", 0.18);
      }
    });
  }

  private reservedBoxes({ periods, spans }: Reservation): Box[] {
    return periods.filter(({ start }) => start < this.plan.to).flatMap((period) => boxesOf(this.scale, period, spans));
  }

  drawReservationGround(reservation: Reservation) {
    for (const box of this.reservedBoxes(reservation)) {
      this.fill(box, "--warn-soft", 0.75);
      if (box.height >= lineHeight && bannerOf(box).height < lineHeight) {
        this.text(reservationTitle(reservation), box.x + 7, box.y + Math.min(box.height / 2 + 2, 13), box.width - 12, "--warn", 600);
      }
    }
  }

  /** Draws the part of a reservation that jobs must not hide. */
  drawReservation(reservation: Reservation) {
    for (const box of this.reservedBoxes(reservation)) {
      this.hatch(box, "--warn-fill", 0.45);
      const banner = bannerOf(box);
      const hasTitle = banner.height >= lineHeight;
      this.fill(banner, hasTitle ? "--warn-soft" : "--warn-fill");
      this.fill({ ...box, width: 1.5 }, "--warn-fill");
      this.fill({ ...box, x: box.x + box.width - 1.5, width: 1.5 }, "--warn-fill");
      if (hasTitle) {
        this.text(reservationTitle(reservation), box.x + 7, box.y + banner.height / 2 + 0.5, box.width - 12, "--warn", 600);
      }
    }
  }

  drawOutage(event: PlanEvent) {
    const tone = event.name ? "warn" : "bad";
    for (const box of boxesOf(this.scale, event, event.spans)) {
      this.fill(box, `--${tone}-soft`, 0.5);
      this.hatch(box, `--${tone}-fill`, 0.3);
    }
  }

  drawIncident(event: PlanEvent) {
    const { ctx } = this;
    for (const { x, y, width, height } of markersOf(this.scale, event)) {
      this.fill({ x: x + width / 2 - 1, y, width: 2, height }, "--bad-fill");
      ctx.beginPath();
      ctx.moveTo(x, y);
      ctx.lineTo(x + width, y);
      ctx.lineTo(x + width / 2, y + width);
      ctx.fill();
    }
  }

  drawJob(job: PlanJob, color: string, isOwn: boolean) {
    const { ctx } = this;
    for (const outer of boxesOf(this.scale, job, job.spans)) {
      const gap = Math.min(1.5, outer.height / 12);
      // Outlines would fill a thin bar.
      const isThin = outer.height < lineHeight;
      const box = { x: outer.x + 0.5, y: outer.y + gap + 0.5, width: Math.max(1.5, outer.width - 1.5), height: outer.height - 2 * gap };
      const outline = new Path2D();
      outline.roundRect(box.x, box.y, box.width, box.height, Math.min(4, box.height / 4));
      ctx.save();
      ctx.clip(outline);
      this.fill(box, "--surface", 0.85);
      if (job.state === "planned") {
        this.fill(box, color, isThin ? 0.16 : 0.1);
      } else {
        this.fill(box, color, isThin ? 0.55 : 0.4);
        this.fill({ ...box, width: Math.max(0, this.nowX - box.x) }, color, job.state === "running" ? 1 : 0);
      }
      if (job.failed && job.end! <= this.plan.to) {
        this.fill({ ...box, x: box.x + box.width - 4, width: 4 }, "--bad-fill");
      }
      ctx.restore();
      const isEmphasized = isOwn && !isThin;
      if (job.state === "planned" || isEmphasized) {
        ctx.setLineDash(job.state === "planned" ? [4, 2.5] : []);
        ctx.lineWidth = isEmphasized ? 1.5 : 1;
        ctx.strokeStyle = this.token(isEmphasized ? "--text" : color);
        ctx.stroke(outline);
        ctx.setLineDash([]);
        ctx.lineWidth = 1;
      }
      this.labelJob(job, box, isOwn);
    }
  }

  /** Labels the light part of a bar, where text has enough contrast for every color. */
  private labelJob(job: PlanJob, box: Box, isOwn: boolean) {
    const x = (job.state === "finished" ? box.x : Math.max(box.x, this.nowX)) + 6;
    const width = box.x + box.width - x - 4;
    if (!job.id || width < minLabelWidth || box.height < lineHeight - 4) {
      return;
    }
    const y = box.y + box.height / 2 + 0.5;
    const weight = isOwn ? 700 : 550;
    if (width < minNameWidth) {
      this.text(job.id, x, y, width, "--text", weight);
      return;
    }
    const hasSecondLine = box.height >= 2 * lineHeight + 4;
    const limit = job.end || job.state === "suspended" ? "" : " · no time limit";
    const title = `${job.id} ${job.name ?? ""}`;
    this.text(hasSecondLine ? title : title + limit, x, hasSecondLine ? y - lineHeight / 2 : y, width, "--text", weight);
    if (hasSecondLine) {
      this.text(job.user + limit, x, y + lineHeight / 2, width, "--text", 400);
    }
  }

  drawNow() {
    const { ctx, nowX } = this;
    this.fill({ x: nowX - 0.75, y: axisHeight - 6, width: 1.5, height: this.bottom }, "--text");
    ctx.beginPath();
    ctx.roundRect(nowX - 18, 5, 36, 18, 9);
    ctx.fill();
    ctx.textAlign = "center";
    this.text("Now", nowX, axisHeight / 2 + 0.5, 36, "--surface", 600);
  }
}

export function drawPlan(canvas: HTMLCanvasElement, plan: Plan, scale: Scale, coloring: Coloring, user: string): void {
  canvas.width = scale.width * devicePixelRatio;
  canvas.height = scale.y(plan.rows.length) * devicePixelRatio;
  const ctx = canvas.getContext("2d")!;
  ctx.scale(devicePixelRatio, devicePixelRatio);
  const painter = new Painter(ctx, plan, scale);
  painter.drawGrid();
  painter.drawLoads();
  plan.past.events.filter((e) => !e.incident).forEach((event) => painter.drawOutage(event));
  plan.reservations.forEach((reservation) => painter.drawReservationGround(reservation));
  // Emphasis means nothing if all jobs are the user's.
  const hasOthers = plan.jobs.some((job) => job.user !== user);
  plan.jobs.forEach((job) => painter.drawJob(job, coloring.colorOf(job), hasOthers && job.user === user));
  plan.reservations.forEach((reservation) => painter.drawReservation(reservation));
  plan.past.events.filter((e) => e.incident).forEach((event) => painter.drawIncident(event));
  if (plan.from <= plan.now && plan.now <= plan.to) {
    painter.drawNow();
  }
}
