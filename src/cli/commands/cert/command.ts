/**
 * `rollcall cert init|member|client|show`: creates and inspects TLS certificates for members and
 * clients.
 */
import { isIP } from 'node:net';
import { InvalidArgumentError, Option } from 'commander';
import { DEFAULT_CLUSTER } from '../../../model/cluster-epoch.js';
import type { Command } from '../../context.js';
import { parseAtLeastOne, parseHost } from '../../parse.js';
import type { ClientFlags, InitFlags, MemberFlags } from './issue.js';

const AUTHORITY_DAYS = 3650;
const MEMBER_DAYS = 365;
/** Maximum validity: 100 years. X.509 dates cannot go beyond the year 9999. */
const DAYS_MAX = 36_500;

export function addCert(program: Command): void {
  const group = program
    .child('cert', 'make certificates by which members and clients know each other')
    .examples([
      ['init', 'once for a cluster: its CA'],
      ['member r1 --host r1.example', 'for each member'],
      ['client web', 'for a client, known by this name'],
    ]);
  group
    .child('init', 'make the CA of a cluster')
    .option('--cluster <name>', 'as its members have it in `serve --cluster`', DEFAULT_CLUSTER)
    .addOption(folderOption('for ca.crt and ca.key'))
    .addOption(daysOption(AUTHORITY_DAYS))
    .action(async (flags: InitFlags) => (await import('./issue.js')).initAuthority(flags))
    .examples([['', 'certs/ca.crt, and certs/ca.key to keep safe']]);
  group
    .child('member', 'make the certificate of a member, or one for all of them')
    .argument('[name]', 'as in `serve --name`')
    .option('--any', 'one certificate for all members of the cluster')
    .option(
      '--host <host>',
      'host name or IP address at which others reach it, repeatable',
      collectHost,
    )
    .option('--renew', 'replace its files; without --host the names stay')
    .addOption(folderOption('with ca.crt and ca.key, and for the new files'))
    .addOption(daysOption(MEMBER_DAYS))
    .action(async (name: string | undefined, flags: MemberFlags) =>
      (await import('./issue.js')).issueMember(name, flags),
    )
    .examples([
      ['r1 --host r1.example --host 10.0.0.1', 'certs/r1.crt and certs/r1.key'],
      ['--any --host "*.rollcall.example"', 'one for pods that share a secret'],
      ['r1 --renew', 'before it ends; running members use the new files'],
    ]);
  group
    .child('client', 'make the certificate of a client: access lists call it cert:NAME')
    .argument('<name>', 'letters, digits, dots, dashes and _')
    .option('--renew', 'replace its files')
    .addOption(folderOption('with ca.crt and ca.key, and for the new files'))
    .addOption(daysOption(MEMBER_DAYS))
    .action(async (name: string, flags: ClientFlags) =>
      (await import('./issue.js')).issueClient(name, flags),
    )
    .examples([
      ['web', 'certs/web.crt and certs/web.key'],
      ['web --renew', 'before it ends; running clients use the new files'],
    ]);
  group
    .child('show', 'show whose certificate it is, until when, and what is wrong with it')
    .argument('<file>', 'in PEM')
    .action(async (file: string) => (await import('./show.js')).showCertificate(file))
    .examples([['certs/r1.crt', 'whichever CA signed it']]);
}

function folderOption(about: string): Option {
  return new Option('--dir <dir>', `folder ${about}`).default('certs');
}

function daysOption(days: number): Option {
  return new Option('--days <n>', 'how long it is good for').default(days).argParser(parseDays);
}

function parseDays(text: string): number {
  const days = parseAtLeastOne(text);
  if (days <= DAYS_MAX) return days;
  throw new InvalidArgumentError(`Expected at most ${DAYS_MAX} days.`);
}

/**
 * A valid DNS name for a subject alternative name, which clients compare with the host that they
 * dialed. Some clients reject the whole certificate if a name contains other characters.
 */
const DNS_NAME = /^(\*\.)?[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?(\.[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?)*$/i;

function collectHost(text: string, earlier: readonly string[] = []): string[] {
  const host = parseHost(text);
  if (isIP(host) !== 0 || DNS_NAME.test(host)) return [...earlier, host];
  throw new InvalidArgumentError('Expected a name as DNS has it: write xn--… for other letters.');
}
