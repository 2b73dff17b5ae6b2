// Arithmetic on the API's times.

/** A time in the one form that the API and Date.toISOString write, such as 2027-01-31T12:00:00.000Z. Such times compare as text. */
export type Timestamp = string;

export function currentTime(): Timestamp {
  return new Date().toISOString();
}

/** Returns the beginning of the current minute. */
export function currentMinute(): Timestamp {
  return new Date(new Date().setUTCSeconds(0, 0)).toISOString();
}

/** Reads a time from the page's URL. It returns undefined if the text is not one. */
export function parseTime(text?: string): Timestamp | undefined {
  const date = new Date(text ?? "");
  return Number.isNaN(date.getTime()) ? undefined : date.toISOString();
}

export function secondsBetween(from: Timestamp, to: Timestamp): number {
  return (Date.parse(to) - Date.parse(from)) / 1000;
}

export function addSeconds(time: Timestamp, seconds: number): Timestamp {
  return new Date(Date.parse(time) + Math.round(1000 * seconds)).toISOString();
}

/** Sorts times in ascending order, with absent ones last. */
export function compareTimes(a?: Timestamp, b?: Timestamp): number {
  return a && b ? secondsBetween(b, a) : Number(!a) - Number(!b);
}
