/** What the system says of this process. */
import { readFileSync } from 'node:fs';

/** What it lets this process have, as the kernel names it; undefined where it does not say, or sets none. */
export function systemLimit(name: 'Max open files' | 'Max processes'): number | undefined {
  return readOwn('limits', name);
}

/** The number behind that name. */
export function readOwn(file: 'limits' | 'status', name: string): number | undefined {
  try {
    const text = readFileSync(`/proc/self/${file}`, 'utf8');
    const found = new RegExp(`^${name}\\s+(\\d+)`, 'm').exec(text);
    return found === null ? undefined : Number(found[1]);
  } catch {
    return undefined;
  }
}
