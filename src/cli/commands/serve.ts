/**
 * `rollcall serve`: runs one cluster member in this process. The server code is loaded lazily, so
 * other commands do not pay for it.
 */
import { Option } from 'commander';
import { DOORS } from '../../protocols/definitions.js';
import type { Command } from '../context.js';
import type { ServeFlags } from '../member/config/sources.js';
import type { Output } from '../parse.js';

const FOUNDERS = 'r1=10.0.0.1:8656,r2=10.0.0.2:8656,r3=10.0.0.3:8656';

export function addServe(program: Command): void {
  addMemberFlags(program.child('serve', 'run one member of a cluster'))
    .addOption(new Option('--exit-with-parent', 'end when standard input ends').hideHelp())
    .action(async (flags: ServeFlags) => (await import('../member/run.js')).runMember(flags))
    .examples([
      [
        `--name r1 --data-dir /var/lib/rollcall --initial-members ${FOUNDERS} --listen 10.0.0.1 --insecure`,
        'the first of three members on three machines',
      ],
      [
        '--name r2 --data-dir /var/lib/rollcall --join 10.0.0.1:8656,10.0.0.3:8656 --listen 10.0.0.2 --insecure',
        'joins a running cluster, or takes the place of an r2 whose disk is lost',
      ],
      ['--config r1.yaml', 'the same from a file: a setting a line, named as its flag'],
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
export function addMemberFlags(command: Command): Command {
  command
    .option('--config <file>', 'YAML with settings named as these flags (ROLLCALL_CONFIG)')
    .option('--name <name>', 'its name, as in --initial-members (ROLLCALL_NAME, and so on)')
    .option(
      '--cluster <name>',
      'what the cluster is called: the same at each member (default: rollcall)',
    )
    .option('--data-dir <dir>', 'data folder of this member; it must survive restarts')
    .option(
      '--initial-members <list>',
      'r1=HOST:PORT,r2=…: the members that start the cluster, by peer address',
    )
    .option(
      '--join <list>',
      'HOST:PORT,…: peer addresses of a running cluster to join; goes with --initial-members',
    )
    .option(
      '--join-secret-file <file>',
      'file with a secret that all members share: others are refused',
    )
    .option(
      '--join-secret-mode <mode>',
      'accept: let in members without the secret too, while a running cluster gets it (default: require)',
    )
    .option(
      '--tls-dir <dir>',
      'folder with NAME.crt, NAME.key and ca.crt, as `rollcall cert` makes them',
    )
    .option('--tls-cert <file>', 'its certificate, by which members and clients know it')
    .option('--tls-key <file>', 'the key of that certificate')
    .option('--tls-ca <file>', 'the CAs of the other members, and of clients')
    .option(
      '--tls <mode>',
      'accept or prefer while members and clients change to TLS (default: require)',
    )
    .option('--listen <host>', 'address to listen on (default: 127.0.0.1)')
    .option(
      '--advertise <host>',
      'address at which clients and members find it (default: where it listens)',
    );
  for (const { name, port, purpose, guests, settings = [] } of DOORS) {
    if (guests !== undefined) command.option(`--${name}`, `accept ${guests} as well`);
    const unset = name === 'peer' ? 'from --initial-members' : port;
    command.option(`--${name}-port <port>`, `${purpose} (default: ${unset})`);
    for (const setting of settings)
      command.option(`--${name}-${setting.name} <${setting.value}>`, setting.purpose);
  }
  return command
    .option(
      '--insecure',
      'accept other machines without certificates: anybody who reaches these ports can do everything',
    )
    .option('--open-metrics', 'let everybody read /metrics, also once rules are enforced')
    .option('--allowed-hosts <names>', 'further host names for HTTP clients without a token or TLS')
    .option('--max-connections <n>', 'clients connected at once (default: 20000)')
    .option('--backup-dir <dir>', 'folder for automatic backups')
    .option('--backup-every <duration>', 'how often (default: 1h)')
    .option('--backup-keep <n>', 'how many backups to keep (default: 24)')
    .option('--log-level <level>', 'trace, debug, info, warn, error or silent (default: info)');
}

/** `rollcall config`: validates a member's configuration without starting the member. */
export function addConfig(program: Command): void {
  const config = program.child('config', 'check the configuration of a member');
  const check = config
    .child('check', 'show what `serve` would use, and where each value comes from')
    .argument('[file]', 'as --config');
  addMemberFlags(check)
    .output()
    .action(async (file: string | undefined, flags: ServeFlags & { readonly output: Output }) =>
      (await import('../member/check-config.js')).checkConfig(
        { ...flags, config: file ?? flags.config },
        flags.output,
      ),
    );
  check.examples([
    ['r1.yaml', 'every value with its source, or every problem'],
    ['r1.yaml -o json', 'for scripts; fails when it would not start'],
  ]);
  config.examples([['check r1.yaml', 'before `rollcall serve` is run with it']]);
}
