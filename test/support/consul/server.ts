/** Installs and starts a real Consul: the last freely licensed version on conda-forge. */
import { onTestFinished } from 'vitest';
import { until } from '../fault-injection/drill.js';
import { freePorts } from '../network/ports.js';
import { Program } from '../system/languages.js';
import { type CommandOrReason, installFromConda, tryInstall } from './programs.js';

export function installConsul(dir: string): Promise<CommandOrReason> {
  return tryInstall('micromamba', () => installFromConda(dir, 'consul', '1.7.3'));
}

/** Starts a development agent that runs until the end of the current test. */
export async function startConsul(
  command: readonly string[],
  dir: string,
  flags: readonly string[] = ['-node=c1'],
) {
  const [http, server, lan, wan] = (await freePorts(4)) as [number, number, number, number];
  const ports = [`-server-port=${server}`, `-serf-lan-port=${lan}`, `-serf-wan-port=${wan}`];
  const extraFlags = ['-dns-port=-1', '-grpc-port=-1', '-bind=127.0.0.1', ...flags];
  // Consul would otherwise call HashiCorp's update service.
  extraFlags.push('-hcl=disable_update_check=true');
  const args = ['agent', '-dev', '-log-level=warn', `-http-port=${http}`, ...ports, ...extraFlags];
  const program = new Program([...command, ...args], dir);
  onTestFinished(() => program.kill());
  const address = `127.0.0.1:${http}`;
  const leader = () => fetch(`http://${address}/v1/status/leader`).catch(() => undefined);
  await until(
    async () => ((await (await leader())?.text()) ?? '').includes(':'),
    'Consul has a leader',
  );
  return { program, address };
}
