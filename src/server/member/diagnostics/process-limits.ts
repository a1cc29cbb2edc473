/** Reads resource limits and status values of this process from /proc/self. */
import { readFileSync } from 'node:fs';

/** Returns a resource limit by its kernel name, or undefined if it is unlimited or unavailable. */
export function readSystemLimit(name: 'Max open files' | 'Max processes'): number | undefined {
  return readProcSelfValue('limits', name);
}

/** Returns the number that follows `name` in a /proc/self file, or undefined if there is none. */
export function readProcSelfValue(file: 'limits' | 'status', name: string): number | undefined {
  try {
    const text = readFileSync(`/proc/self/${file}`, 'utf8');
    const match = new RegExp(`^${name}\\s+(\\d+)`, 'm').exec(text);
    return match === null ? undefined : Number(match[1]);
  } catch {
    return undefined;
  }
}
