/** Lets commands run without flags on a host whose agent was installed with the systemd unit. */
import { findConfiguredEndpoints, readText } from '../client/find-endpoints.js';
import { CONTEXT_VARIABLES } from './cluster-contexts.js';
import { type Command, getExplicitEndpoints } from './command-helpers.js';
import { getCommandPath } from './help.js';
import { note } from './output.js';

export const SYSTEM_AGENT_DATA_DIR = '/var/lib/rollcall-agent';
const ENVIRONMENT_FILE = '/etc/rollcall-agent/agent.env';
/** Only these commands use the agent's settings, so that nothing is changed in its name. */
const READ_COMMANDS =
  /^rollcall (status|instances|services|hosts|why|events|traffic|wait|url)( list)?$/;
const CREDENTIAL_VARIABLE = /_(TOKEN|TOKEN_FILE|CERT|KEY)$/;

/** Applies the agent's connection settings to `process.env`, unless the user has named a cluster. */
export function useSystemAgentSettings(command: Command): void {
  if (!READ_COMMANDS.test(getCommandPath(command))) return;
  const settings = parseEnvironmentFile(readText(ENVIRONMENT_FILE) ?? '');
  if (settings.size === 0 || getExplicitEndpoints(command) || findConfiguredEndpoints()) return;
  const credentials = CONTEXT_VARIABLES.filter((name) => CREDENTIAL_VARIABLE.test(name));
  const usesCredentials =
    !credentials.some((name) => process.env[name]) && canReadSecrets(settings);
  for (const name of CONTEXT_VARIABLES) {
    const value = settings.get(name);
    if (value && (usesCredentials || !credentials.includes(name))) process.env[name] ||= value;
  }
}

function canReadSecrets(settings: ReadonlyMap<string, string>): boolean {
  const files = [settings.get('ROLLCALL_TOKEN_FILE'), settings.get('ROLLCALL_KEY')];
  const unreadable = files.find((file) => file?.startsWith('/') && readText(file) === undefined);
  if (unreadable === undefined) return true;
  note(`cannot read ${unreadable}, so no credentials are sent: use sudo, or pass --token-file`);
  return false;
}

/** Parses the single-line assignments of a systemd EnvironmentFile. */
function parseEnvironmentFile(text: string): Map<string, string> {
  const assignments = text.matchAll(/^[ \t]*(\w+)[ \t]*=[ \t]*(["']?)(.*?)\2[ \t]*$/gm);
  return new Map([...assignments].map(([, name = '', , value = '']) => [name, value]));
}
