/**
 * A grpc-js load balancing policy that dials only while a client still needs the connection. It
 * works around two connection leaks:
 *
 * - After a refused connection, grpc-js immediately queues a retry and runs it even if the client
 *   has been closed. That connection stays open until the server closes it. With this policy, a
 *   retry is requested only after the backoff, and only by a client that still needs it.
 * - grpc-js never cancels an unanswered connection attempt, as to a dead machine or, with TLS, a
 *   hung process. Such attempts kept programs alive for minutes after they had finished.
 */
import type { experimental } from '@grpc/grpc-js';

/**
 * The parts of grpc-js that this module uses. They may come from Rollcall's copy of the package or
 * from an application's.
 */
type GrpcJs = Pick<typeof import('@grpc/grpc-js'), 'experimental' | 'connectivityState'>;
type Connection = experimental.SubchannelInterface;
type Policy = experimental.LoadBalancer;

const POLICY = 'rollcall_while_wanted';
/**
 * The `grpc.service_config` value that selects this policy. The policy must be registered with the
 * client's copy of grpc-js.
 */
const CONFIG = JSON.stringify({ loadBalancingConfig: [{ [POLICY]: {} }] });

type Wrapper = new (connection: Connection) => Connection;
/**
 * One wrapper class per copy of grpc-js. The class is reused because every call passes through its
 * instances.
 */
const wrappers = new WeakMap<GrpcJs['experimental'], Wrapper>();

/**
 * Wraps a subchannel for a load balancing policy so that it starts connecting only when idle, and
 * never queues a retry during backoff.
 */
export function whileWanted(grpc: GrpcJs, connection: Connection): Connection {
  const Wanted = wrappers.get(grpc.experimental) ?? wrapperFor(grpc);
  wrappers.set(grpc.experimental, Wanted);
  return new Wanted(connection);
}

function wrapperFor({ connectivityState, experimental }: GrpcJs): Wrapper {
  return class extends experimental.BaseSubchannelWrapper {
    override startConnecting(): void {
      if (this.getConnectivityState() === connectivityState.IDLE) super.startConnecting();
    }
  };
}

/**
 * Tracks the connection attempts of one subchannel, so that they can be aborted. It is
 * reference-counted, because a client briefly holds the subchannel twice when it re-resolves its
 * address.
 */
class Attempts {
  /**
   * The address object that grpc-js passes to `net.connect`. Setting its `signal` makes the attempt
   * abortable.
   */
  readonly #address: { signal?: AbortSignal };
  #last = new AbortController();
  #holders = 0;

  constructor(address: object) {
    this.#address = address;
  }

  begin(): void {
    this.#last = new AbortController();
    this.#address.signal = this.#last.signal;
  }

  hold(): void {
    this.#holders++;
  }

  /**
   * Drops a reference, and aborts the attempt if it was the last one and the subchannel is still
   * connecting. An established connection is left to grpc-js, which lets its calls finish first.
   */
  letGo(isUnderWay: boolean): void {
    if (--this.#holders === 0 && isUnderWay) this.#last.abort();
  }
}

type Make = experimental.ChannelControlHelper['createSubchannel'];

/**
 * Returns a decorator for `createSubchannel` whose subchannels abort their pending connection
 * attempt when they are released. Call it once per copy of grpc-js, because a new class for each
 * client would keep V8 from optimizing calls through it.
 */
function endingWithAttempt({ connectivityState, experimental }: GrpcJs): (make: Make) => Make {
  class Ending extends experimental.BaseSubchannelWrapper {
    readonly #attempts: Attempts;

    constructor(connection: Connection, attempts: Attempts) {
      super(connection);
      this.#attempts = attempts;
    }

    override startConnecting(): void {
      this.#attempts.begin();
      super.startConnecting();
    }

    override ref(): void {
      this.#attempts.hold();
      super.ref();
    }

    override unref(): void {
      this.#attempts.letGo(this.getConnectivityState() === connectivityState.CONNECTING);
      super.unref();
    }
  }
  return (make) => (given, options) => {
    const address = { ...given };
    const connection = make(address, options);
    const real = connection.getRealSubchannel();
    const attempts = attemptsOf.get(real) ?? new Attempts(address);
    attemptsOf.set(real, attempts);
    return new Ending(connection, attempts);
  };
}

const attemptsOf = new WeakMap<object, Attempts>();
const known = new WeakSet<GrpcJs['experimental']>();

/**
 * Returns the channel options that select this dial policy for a single-connection client.
 * Registers the policy on first use.
 */
export function dialledWhileWanted(grpc: GrpcJs): { readonly 'grpc.service_config': string } {
  if (!known.has(grpc.experimental)) register(grpc);
  known.add(grpc.experimental);
  return { 'grpc.service_config': CONFIG };
}

/**
 * Registers the policy with a copy of grpc-js. Apart from dialing, it behaves like the default
 * `pick_first` policy.
 */
function register(grpc: GrpcJs): void {
  const { experimental } = grpc;
  const first = experimental.parseLoadBalancingConfig({ pick_first: {} });
  const ending = endingWithAttempt(grpc);
  class WhileWanted extends experimental.ChildLoadBalancerHandler {
    constructor(channel: experimental.ChannelControlHelper) {
      const make = ending((...terms) => channel.createSubchannel(...terms));
      const createSubchannel: Make = (...terms) => whileWanted(grpc, make(...terms));
      super(experimental.createChildChannelControlHelper(channel, { createSubchannel }));
    }

    override updateAddressList(...[list, , ...rest]: Parameters<Policy['updateAddressList']>) {
      return super.updateAddressList(list, first, ...rest);
    }
  }
  class Config implements experimental.TypedLoadBalancingConfig {
    getLoadBalancerName(): string {
      return POLICY;
    }
    toJsonObject(): object {
      return { [POLICY]: {} };
    }
    static createFromJson(): Config {
      return new Config();
    }
  }
  experimental.registerLoadBalancerType(POLICY, WhileWanted, Config);
}
