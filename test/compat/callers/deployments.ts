/** The ways to register a server, each with the restart that its guide gives. */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { MAIN } from '../../support/clusters/processes.js';
import { IMAGE, type RealEngine } from '../../support/containers/real-engine.js';
import type { Program } from '../../support/system/languages.js';
import { type Host, type Network, PROGRAMS, type Region, type Target } from './network.js';

export const SERVER_HOSTS: Readonly<Record<Region, Host>> = {
  east: 'servers',
  west: 'west-servers',
  north: 'north-servers',
};
export const WAIT = '--timeout 3m';

/** One server. Its host has an agent, which reads the directory `HOST.d` and watches `engine`. */
export interface ServerSlot extends Target {
  readonly network: Network;
  readonly engine: RealEngine;
  readonly id: string;
  readonly address: string;
  readonly protocol: 'http' | 'grpc';
  /** The flags of `rollcall drain`. Default: those that leave requests no extra time. */
  readonly drainFlags?: readonly string[];
}

export interface Deployment {
  /** Returns when the server is UP again. */
  restart(): Promise<unknown>;
  /** Ends the server for good. */
  remove(): Promise<unknown>;
}

const getCalledFile = ({ network, address }: ServerSlot) => join(network.directory, address);

/** Returns whether the present process of a server has received a call. */
export const isCalled = (slot: ServerSlot): boolean => existsSync(getCalledFile(slot));
const forgetCalls = (slot: ServerSlot) => rmSync(getCalledFile(slot), { force: true });

function getServerCommand(slot: ServerSlot, address = slot.address): string[] {
  const script = join(PROGRAMS, 'slow-server.mjs');
  return [process.execPath, script, address, slot.protocol, getCalledFile(slot)];
}

const exec = ({ network, region }: ServerSlot, command: readonly string[]) =>
  network.exec(SERVER_HOSTS[region], command, region);

async function terminate(program: Program): Promise<void> {
  program.child.kill('SIGTERM');
  await program.ended;
}

/** Runs `rollcall drain SERVICE/ID -- COMMAND`, with a command that lasts as long as `restart`. */
export async function drainAround(
  network: Network,
  {
    service,
    region,
    drainFlags = ['--delay=1ms', '--timeout=1m'],
  }: Target & Pick<ServerSlot, 'drainFlags'>,
  id: string,
  restart: () => Promise<unknown>,
): Promise<void> {
  const command = ['sh', '-c', 'echo restart; read line'];
  const line = [
    process.execPath,
    MAIN,
    'drain',
    `${service}/${id}`,
    ...drainFlags,
    '--',
    ...command,
  ];
  const drain = network.exec('client', line, region);
  await drain.until(/^restart/, 0, 180_000);
  await restart();
  drain.writeLine('');
  expect(await drain.ended, drain.stderr).toBe(0);
}

/** A program that drains by itself gets SIGTERM, and starts again once it has exited. */
function deploySelfDraining(slot: ServerSlot, command: readonly string[]): Deployment {
  let program = exec(slot, command);
  return {
    remove: () => terminate(program),
    restart: async () => {
      await terminate(program);
      forgetCalls(slot);
      program = exec(slot, command);
      await slot.network.run(`wait ${slot.service} --id ${slot.id} ${WAIT}`, slot.region);
    },
  };
}

function deployWithSdk(slot: ServerSlot): Deployment {
  return deploySelfDraining(slot, [...getServerCommand(slot), slot.service, slot.id]);
}

function deployWithRegister(slot: ServerSlot): Deployment {
  const { service, id, address, protocol } = slot;
  const flags = `${service} --id ${id} --address ${address} --port 8080 --protocol ${protocol} --`;
  const register = [process.execPath, MAIN, 'register', ...flags.split(' ')];
  return deploySelfDraining(slot, [...register, ...getServerCommand(slot)]);
}

function deployWithFile(slot: ServerSlot): Deployment {
  const { network, region, service, id, address, protocol } = slot;
  const directory = `${SERVER_HOSTS[region]}.d`;
  const entry = { service, id, address, port: 8080, protocol };
  const file = network.write(`${directory}/${id}.yaml`, JSON.stringify(entry));
  let program = exec(slot, getServerCommand(slot));
  return {
    remove: () => {
      rmSync(file);
      return terminate(program);
    },
    restart: () =>
      drainAround(network, slot, id, async () => {
        await terminate(program);
        forgetCalls(slot);
        program = exec(slot, getServerCommand(slot));
      }),
  };
}

async function deployContainer(slot: ServerSlot): Promise<Deployment> {
  const { network, engine, region, service, address, protocol } = slot;
  const labels = `-l rollcall.service=${service} -l rollcall.protocol=${protocol}`;
  const command = `/bin/chroot /host ${getServerCommand(slot, '0.0.0.0').join(' ')}`;
  const container = await engine.run(
    `run -d ${labels} -p ${address}:8080:8080 -v /:/host ${IMAGE} ${command}`,
  );
  return {
    remove: () => engine.run(`stop ${container}`),
    restart: () =>
      drainAround(network, slot, `${SERVER_HOSTS[region]}-${container.slice(0, 12)}`, async () => {
        forgetCalls(slot);
        await engine.run(`restart ${container}`);
      }),
  };
}

export const WAYS: Readonly<
  Record<string, (slot: ServerSlot) => Deployment | Promise<Deployment>>
> = {
  SDK: deployWithSdk,
  register: deployWithRegister,
  'service file': deployWithFile,
  container: deployContainer,
};
