/**
 * Tracks which machines have an IP address assigned, using `ip monitor`, and measures how long two
 * machines had the same address.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';

const MONITOR_LINE = /^(Deleted )?\d+: \S+ +inet ([\d.]+)\//;

export class AddressOwners {
  readonly #children: ChildProcess[] = [];
  readonly #owners = new Map<string, Set<string>>();
  readonly #sharedSince = new Map<string, number>();
  readonly #sharedMs = new Map<string, number>();

  /**
   * Starts monitoring a machine's addresses. `namespace` is the Linux network namespace that
   * simulates the machine.
   */
  watch(machine: string, namespace: string): void {
    const args = ['-n', namespace, '-o', 'monitor', 'address'];
    const child = spawn('ip', args, { stdio: ['ignore', 'pipe', 'ignore'] });
    this.#children.push(child);
    createInterface({ input: child.stdout }).on('line', (line) => {
      const [, deleted, address] = MONITOR_LINE.exec(line) ?? [];
      if (address !== undefined) this.#recordChange(address, machine, deleted === undefined);
    });
  }

  getOwners(address: string): readonly string[] {
    return [...(this.#owners.get(address) ?? [])];
  }

  /** Returns the total time so far during which more than one machine had the address. */
  sharedMs(address: string): number {
    const since = this.#sharedSince.get(address);
    const ongoingMs = since === undefined ? 0 : performance.now() - since;
    return (this.#sharedMs.get(address) ?? 0) + ongoingMs;
  }

  close(): void {
    for (const child of this.#children) child.kill('SIGKILL');
  }

  #recordChange(address: string, machine: string, isAssigned: boolean): void {
    const owners = this.#owners.get(address) ?? new Set();
    this.#owners.set(address, owners);
    if (isAssigned) owners.add(machine);
    else owners.delete(machine);
    const since = this.#sharedSince.get(address);
    if (owners.size > 1 && since === undefined) this.#sharedSince.set(address, performance.now());
    if (owners.size > 1 || since === undefined) return;
    this.#sharedMs.set(address, this.sharedMs(address));
    this.#sharedSince.delete(address);
  }
}
