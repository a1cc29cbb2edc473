/** Sets up the secured cluster of docs/guides/production.md, with the code blocks of that guide. */
import type { TestContext } from 'vitest';
import { checkSeaPrerequisites } from '../../../scripts/release/one-file.mjs';
import { describeMissingSystemdSupport } from '../clusters/systemd-host.js';
import { skipIfMissing } from '../runner/skip-if-missing.js';
import { hasCommand, readCodeBlocks } from '../system/languages.js';
import { Site } from './site.js';

const ADDRESSES = { host1: '10.0.0.1', host2: '10.0.0.2', host3: '10.0.0.3' };
export const MEMBERS = Object.keys(ADDRESSES);
export const WORKSTATION = 'workstation';
export const CALL_WEB = 'curl -s --fail --proxy 127.0.0.1:8658 http://web.rollcall.internal/';
/** Writes the `server.js` that the documents register. */
export const WRITE_SERVER = `echo "require('http').createServer((_, r) => r.end('new')).listen(process.env.PORT)" > server.js`;
/** The machines that run a block, by the block's first line. */
const MACHINES: Readonly<Record<string, readonly string[]>> = {
  '# On the workstation, in the clone': [WORKSTATION],
  '# On the workstation': [WORKSTATION],
  '# On each of the three hosts, as root': MEMBERS,
  '# On the monitoring host, as root': ['monitor'],
};

/** What a test needs in addition to the workstation and the three hosts. */
interface SiteOptions {
  readonly hosts?: Readonly<Record<string, string>>;
  readonly units?: readonly string[];
  readonly tools?: readonly string[];
}

/** Boots the machines, without Rollcall. Skips the test if this machine cannot. */
export async function bootSite(context: TestContext, options: SiteOptions): Promise<Site> {
  const { hosts, units = [], tools = [] } = options;
  const missingTool = ['python3', 'curl', ...tools].find((command) => !hasCommand(command));
  skipIfMissing(context, missingTool ?? describeMissingSystemdSupport() ?? checkSeaPrerequisites());
  const site = new Site();
  await site.boot({ ...ADDRESSES, ...hosts }, units);
  return site;
}

/** Runs the blocks of the guide, and stops before the first that contains `stopMarker`. */
export async function followProductionGuide(site: Site, stopMarker?: string): Promise<void> {
  for (const { language, text } of readCodeBlocks('docs/guides/production.md')) {
    if (stopMarker !== undefined && text.includes(stopMarker)) return;
    const machines = MACHINES[text.split('\n')[0]!];
    if (language !== 'sh' || machines === undefined)
      throw new Error(`this block does not say where it runs:\n${text}`);
    for (const machine of machines) await site.runWithJournal(machine, redirectDoctor(text));
  }
}

/** Starts the members, the agents and three instances of `web`, without monitoring. */
export async function startProduction(context: TestContext, options: SiteOptions): Promise<Site> {
  const site = await bootSite(context, options);
  await followProductionGuide(site, 'prometheus');
  return site;
}

/** `doctor` exits with 1 if this machine is busy, so tests check its output in doctor.txt instead. */
export function redirectDoctor(script: string): string {
  return script.replace(/^rollcall doctor[^#\n]*/m, '$& > doctor.txt || [ $? = 1 ] ');
}

/** Waits until three voters have caught up. */
export async function untilHealthy(site: Site): Promise<void> {
  await site.untilOutput(WORKSTATION, 'rollcall status', 'survives 1 member failure');
  await site.run(WORKSTATION, 'rollcall status --wait --timeout 2m');
}

/** Adds lines to member.env, with a rolling restart. */
export async function configureMembers(site: Site, ...settings: string[]): Promise<void> {
  const append = `echo '${settings.join('\n')}' >> /etc/rollcall/member.env`;
  for (const host of MEMBERS) {
    await site.run(host, `${append}; systemctl restart rollcall`);
    await untilHealthy(site);
  }
}
