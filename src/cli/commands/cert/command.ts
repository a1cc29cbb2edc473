/**
 * `rollcall cert init|member|client|show`: creates and inspects TLS certificates for members and
 * clients.
 */
import { isIP } from 'node:net';
import { InvalidArgumentError, Option } from 'commander';
import { DEFAULT_CLUSTER_NAME } from '../../../common/model/cluster-epoch.js';
import type { Command, Flags } from '../../command-helpers.js';
import { parseHost, parsePositiveInteger } from '../../option-parsers.js';
import type { ClientFlags, InitFlags, MemberFlags } from './issue.js';

const CA_VALIDITY_DAYS = 3650;
const LEAF_VALIDITY_DAYS = 365;
/** Maximum validity: 100 years. X.509 dates cannot go beyond the year 9999. */
const DAYS_MAX = 36_500;

export function addCert(program: Command): void {
  const group = program.child('cert', 'create TLS certificates for members and clients').examples([
    ['init', 'create the CA, once per cluster'],
    ['member r1 --host r1.example', 'create a certificate for each member'],
    ['client web', 'create a certificate for the client named web'],
  ]);
  group
    .child('init', 'create the certificate authority (CA) of a cluster')
    .option('--cluster <name>', 'cluster name, as in `serve --cluster`', DEFAULT_CLUSTER_NAME)
    .addOption(dirOption('for ca.crt and ca.key'))
    .addOption(daysOption(CA_VALIDITY_DAYS))
    .action(async (flags: InitFlags) => (await import('./issue.js')).initAuthority(flags))
    .examples([['', 'writes certs/ca.crt and certs/ca.key; keep the key secret']]);
  group
    .child('member', 'create a certificate for one member, or one shared by all members')
    .argument('[name]', 'member name, as in `serve --name`')
    .option('--any', 'one certificate for all members of the cluster')
    .option('--host <host>', 'host name or IP address of the member, repeatable', collectHost)
    .option('--renew', 'replace the existing files; keeps the host names unless --host is given')
    .addOption(dirOption('that contains ca.crt and ca.key, and receives the new files'))
    .addOption(daysOption(LEAF_VALIDITY_DAYS))
    .action(async (name: string | undefined, flags: MemberFlags) =>
      (await import('./issue.js')).issueMember(name, flags),
    )
    .examples([
      ['r1 --host r1.example --host 10.0.0.1', 'writes certs/r1.crt and certs/r1.key'],
      ['--any --host "*.rollcall.example"', 'for pods that share one Secret'],
      ['r1 --renew', 'renew before expiry; running members reload the files'],
    ]);
  group
    .child('client', 'create a client certificate, with the identity cert:NAME')
    .argument('<name>', 'client name: letters, digits, dots, dashes and _')
    .option('--renew', 'replace the existing files')
    .addOption(dirOption('that contains ca.crt and ca.key, and receives the new files'))
    .addOption(daysOption(LEAF_VALIDITY_DAYS))
    .action(async (name: string, flags: ClientFlags) =>
      (await import('./issue.js')).issueClient(name, flags),
    )
    .examples([
      ['web', 'writes certs/web.crt and certs/web.key'],
      ['web --renew', 'renew before expiry; running clients reload the files'],
    ]);
  group
    .child('show', 'show the identity and expiry of a certificate, and any problems with it')
    .argument('<file>', 'certificate in PEM format')
    .output()
    .action(async (file: string, { output }: Flags) =>
      (await import('./show.js')).showCertificate(file, output),
    )
    .examples([['certs/r1.crt', 'works for certificates from any CA']]);
}

function dirOption(purpose: string): Option {
  return new Option('--dir <dir>', `directory ${purpose}`).default('certs');
}

function daysOption(days: number): Option {
  return new Option('--days <n>', 'validity in days').default(days).argParser(parseDays);
}

function parseDays(text: string): number {
  const days = parsePositiveInteger(text);
  if (days <= DAYS_MAX) return days;
  throw new InvalidArgumentError(`Expected at most ${DAYS_MAX} days.`);
}

/**
 * A valid DNS name for a subject alternative name, which clients compare with the host that they
 * dialed. Some clients reject the whole certificate if a name contains other characters.
 */
const DNS_NAME = /^(\*\.)?[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?(\.[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?)*$/i;

function collectHost(text: string, previousHosts: readonly string[] = []): string[] {
  const host = parseHost(text);
  if (isIP(host) !== 0 || DNS_NAME.test(host)) return [...previousHosts, host];
  throw new InvalidArgumentError(
    'Expected a valid DNS name; use Punycode (xn--…) for non-ASCII characters.',
  );
}
