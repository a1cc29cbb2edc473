/**
 * `rollcall serve`: runs one cluster member in this process. The server code is loaded lazily, so
 * other commands do not pay for it.
 */
import { Option } from 'commander';
import { LISTENERS } from '../../protocols/listener-definitions.js';
import type { Command } from '../command-helpers.js';
import type { ServeFlags } from '../member/config/merge-sources.js';
import type { Output } from '../option-parsers.js';

const EXAMPLE_INITIAL_MEMBERS = 'r1=10.0.0.1:8656,r2=10.0.0.2:8656,r3=10.0.0.3:8656';

export function addServe(program: Command): void {
  addMemberFlags(program.child('serve', 'run one member of a cluster'))
    .addOption(new Option('--exit-with-parent', 'exit when standard input closes').hideHelp())
    .action(async (flags: ServeFlags) => (await import('../member/run-member.js')).runMember(flags))
    .examples([
      [
        `--name r1 --data-dir /var/lib/rollcall --initial-members ${EXAMPLE_INITIAL_MEMBERS} --listen 10.0.0.1 --insecure`,
        'the first of three members on three machines',
      ],
      [
        '--name r2 --data-dir /var/lib/rollcall --join 10.0.0.1:8656,10.0.0.3:8656 --listen 10.0.0.2 --insecure',
        'join a running cluster, or replace an r2 that lost its disk',
      ],
      ['--config r1.yaml', 'read the settings from a file, with keys named like the flags'],
      [
        'ROLLCALL_LOG_LEVEL=debug rollcall serve --config r1.yaml',
        'flags override the environment, which overrides the file',
      ],
    ]);
}

/**
 * Adds the member's configuration flags. They have no defaults here, so that an unset flag does not
 * override the environment or the configuration file.
 */
function addMemberFlags(command: Command): Command {
  command
    .option('--config <file>', 'YAML file with settings named like these flags (ROLLCALL_CONFIG)')
    .option(
      '--name <name>',
      'member name, as in --initial-members (ROLLCALL_NAME; every setting has such a variable)',
    )
    .option('--cluster <name>', 'cluster name, the same on every member (default: rollcall)')
    .option(
      '--region <name>',
      'region and Consul datacenter, the same on every member (default: dc1)',
    )
    .option(
      '--regions-dir <dir>',
      'directory with REGION.ca.crt and REGION.token for other regions',
    )
    .option('--data-dir <dir>', 'data directory of this member; it must survive restarts')
    .option(
      '--initial-members <list>',
      'r1=HOST:PORT,r2=…: peer addresses of the members that bootstrap the cluster',
    )
    .option(
      '--join <list>',
      'HOST:PORT,…: peer addresses of a running cluster to join; can be combined with --initial-members',
    );
  addSecurityFlags(command)
    .option('--listen <host>', 'address to listen on (default: 127.0.0.1)')
    .option(
      '--advertise <host>',
      'address that clients and members connect to (default: the listen address)',
    );
  for (const { name, port, purpose, clientDescription, settings = [] } of LISTENERS) {
    if (clientDescription !== undefined)
      command.option(`--${name}`, `enable the listener for ${clientDescription}`);
    const defaultText = name === 'peer' ? 'from --initial-members' : port;
    command.option(`--${name}-port <port>`, `${purpose} (default: ${defaultText})`);
    for (const setting of settings)
      command.option(`--${name}-${setting.name} <${setting.value}>`, setting.purpose);
  }
  return command
    .option(
      '--insecure',
      'allow remote connections without TLS, and bootstrap without access control: anyone who can reach these ports has full access',
    )
    .option(
      '--initial-admin-token-file <file>',
      'enforce access control from the first start of the cluster, with this token as its administrator',
    )
    .option(
      '--open-metrics',
      'serve /metrics without authentication, even when access rules are enforced',
    )
    .option(
      '--consul-checks <ranges>',
      'addresses that this member may probe for health checks, such as 10.0.0.0/8; set it on every member (default: none)',
    )
    .option(
      '--allowed-hosts <names>',
      'additional Host names allowed for HTTP clients without a token or TLS',
    )
    .option('--max-connections <n>', 'maximum number of client connections (default: 20000)')
    .option('--backup-dir <dir>', 'directory for automatic backups')
    .option('--backup-every <duration>', 'interval between automatic backups (default: 1h)')
    .option('--backup-keep <n>', 'how many backups to keep (default: 24)')
    .option('--log-level <level>', 'trace, debug, info, warn, error or silent (default: info)');
}

/** `rollcall config`: validates a member's configuration without starting the member. */
export function addConfig(program: Command): void {
  const configCommand = program.child('config', 'check the configuration of a member');
  const checkCommand = configCommand
    .child('check', 'show the settings that `serve` would use, and the source of each')
    .argument('[file]', 'configuration file, same as --config');
  addMemberFlags(checkCommand)
    .output()
    .action(async (file: string | undefined, flags: ServeFlags & { readonly output: Output }) =>
      (await import('../member/check-config.js')).checkConfig(
        { ...flags, config: file ?? flags.config },
        flags.output,
      ),
    );
  checkCommand.examples([
    ['r1.yaml', 'show every value with its source, or every error'],
    ['r1.yaml -o json', 'for scripts; fails if the member would not start'],
  ]);
  configCommand.examples([['check r1.yaml', 'validate the file before running `rollcall serve`']]);
}

function addSecurityFlags(command: Command): Command {
  return command
    .option(
      '--join-secret-file <file>',
      'file with the shared secret that members use to authenticate each other',
    )
    .option(
      '--join-secret-mode <mode>',
      'accept: also admit members without the secret, while rolling it out (default: require)',
    )
    .option(
      '--tls-dir <dir>',
      'directory with NAME.crt, NAME.key and ca.crt, as created by `rollcall cert`',
    )
    .option('--tls-cert <file>', "this member's TLS certificate, presented to members and clients")
    .option('--tls-key <file>', 'private key for --tls-cert')
    .option('--tls-ca <file>', 'CA certificates for verifying other members and clients')
    .option('--tls <mode>', 'use accept or prefer while migrating to TLS (default: require)');
}
