// Formatting of values in the API's units: RFC 3339 times, seconds and bytes. Times are shown in the browser's time zone.
import { currentTime, secondsBetween, type Timestamp } from "./time";

/** Stands in for a value that is absent or was not measured. */
export const missing = "–";

export function formatCount(n: number): string {
  return n.toLocaleString("en-US");
}

/** Formats a count with its noun, as in "1 node" and "3 nodes". */
export function pluralize(n: number, noun: string): string {
  return `${formatCount(n)} ${noun}${n === 1 ? "" : "s"}`;
}

/** Formats a number from 0 to 100. */
export function formatPercent(percent: number | undefined): string {
  return percent === undefined || Number.isNaN(percent) ? missing : `${Math.round(percent)}%`;
}

/** Formats a duration with its two largest units, as in "2h 5m". */
export function formatDuration(seconds: number): string {
  if (seconds < 1) {
    return seconds > 0 ? `${Math.round(1000 * seconds)}ms` : "0s";
  }
  const parts: [number, string][] = [
    [Math.floor(seconds / 86400), "d"],
    [Math.floor(seconds / 3600) % 24, "h"],
    [Math.floor(seconds / 60) % 60, "m"],
    [Math.floor(seconds) % 60, "s"],
  ];
  const first = parts.findIndex(([n]) => n !== 0);
  return parts
    .slice(first, first + 2)
    .filter(([n]) => n !== 0)
    .map(([n, unit]) => n + unit)
    .join(" ");
}

export const MiB = 2 ** 20;
export const GiB = 2 ** 30;

export function formatBytes(bytes: number): string {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  const exponent = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), units.length - 1);
  const value = bytes / 1024 ** exponent;
  return `${Number(value.toFixed(value < 10 ? 1 : 0))} ${units[exponent]}`;
}

const clockFormat = new Intl.DateTimeFormat("en-US", { hour: "2-digit", minute: "2-digit", second: "2-digit", hourCycle: "h23" });
const dateFormat = new Intl.DateTimeFormat("en-US", { month: "short", day: "numeric", hour: "2-digit", minute: "2-digit", hourCycle: "h23" });
const yearFormat = new Intl.DateTimeFormat("en-US", { year: "numeric", month: "short", day: "numeric", hour: "2-digit", minute: "2-digit", hourCycle: "h23" });

/** Formats a time of today as "14:05:09", and any other as "Mar 3, 14:05", with the year unless it is this one. */
export function formatTime(time: Timestamp | undefined): string {
  if (!time) {
    return missing;
  }
  const date = new Date(time);
  const isToday = date.toDateString() === new Date().toDateString();
  const isThisYear = date.getFullYear() === new Date().getFullYear();
  return (isToday ? clockFormat : isThisYear ? dateFormat : yearFormat).format(date);
}

/** Formats a time as "5m ago" or "in 2h 10m". */
export function formatRelative(time: Timestamp, now = currentTime()): string {
  const distance = Math.abs(secondsBetween(now, time));
  if (distance < 5) {
    return "now";
  }
  // Seconds would change with every refresh, but "3h" is too vague for 3h 59m.
  const text = formatDuration(distance < 60 ? distance : Math.round(distance / 60) * 60);
  return time < now ? `${text} ago` : `in ${text}`;
}

/** Like formatRelative, for something that has not happened yet. If it is overdue, the result is "now". */
export function formatUpcoming(time: Timestamp): string {
  return time < currentTime() ? "now" : formatRelative(time);
}

/** Turns an identifier such as NODE_FAIL into "Node fail". */
export function humanize(identifier: string): string {
  const words = identifier.toLowerCase().replaceAll(/[_-]/g, " ");
  return words.charAt(0).toUpperCase() + words.slice(1);
}
