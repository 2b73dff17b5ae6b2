// The age of the data on the page. Each resource reports here, and the shell warns when any is out of date.
import { useEffect, useState } from "preact/hooks";
import type { ApiError } from "./api";
import { currentTime, type Timestamp } from "./time";

interface Age {
  /** The data changes even if the page asks for nothing new. */
  isVolatile: boolean;
  /** Absent while there is no data. */
  loadedAt?: Timestamp;
  error?: ApiError;
}

const ages = new Set<Age>();
const changeEvent = "muster:age";

/** Registers a resource. report takes the outcome of each request, and end removes the resource. */
export function trackAge(isVolatile: boolean): { report(error?: ApiError): void; end(): void } {
  const age: Age = { isVolatile };
  ages.add(age);
  return {
    report(error) {
      age.loadedAt = !error ? currentTime() : error.isTransient ? age.loadedAt : undefined;
      age.error = error;
      dispatchEvent(new Event(changeEvent));
    },
    end() {
      ages.delete(age);
      dispatchEvent(new Event(changeEvent));
    },
  };
}

export interface Outdated {
  /** The time of the oldest data that could not be renewed. */
  since: Timestamp;
  error?: ApiError;
}

function findOutdated(lostAt?: Timestamp): Outdated | undefined {
  const old = [...ages].filter(({ loadedAt, error, isVolatile }) => loadedAt && (error || (isVolatile && lostAt && loadedAt < lostAt)));
  return old.length > 0 ? { since: old.map((age) => age.loadedAt!).sort()[0], error: old.find((age) => age.error)?.error } : undefined;
}

/** Returns what is out of date, if anything. lostAt is when the live connection was lost, unless it is up. */
export function useOutdated(lostAt?: Timestamp): Outdated | undefined {
  const [outdated, setOutdated] = useState<Outdated>();
  useEffect(() => {
    const update = () => setOutdated(findOutdated(lostAt));
    update();
    addEventListener(changeEvent, update);
    return () => removeEventListener(changeEvent, update);
  }, [lostAt]);
  return outdated;
}
