/**
 * Connections of grpc-js that are made only while somebody wants them. When one is refused, grpc-js notes at once that it
 * is to be tried again, and does so even if its client was closed meanwhile: that connection stays until the server ends
 * it. Here it is asked for anew only after the pause between two attempts, by whoever still wants it then. Nor does
 * grpc-js end an attempt that nobody answers, as on a dead machine or, over TLS, a process that hangs: it kept programs
 * alive for minutes after their last word.
 */
import type { experimental } from '@grpc/grpc-js';

/** Any copy of it, ours or an application's. */
type GrpcJs = Pick<typeof import('@grpc/grpc-js'), 'experimental' | 'connectivityState'>;
type Connection = experimental.SubchannelInterface;
type Policy = experimental.LoadBalancer;

const POLICY = 'rollcall_while_wanted';
/** In `grpc.service_config`, for a client of a copy of grpc-js that knows the policy. */
const CONFIG = JSON.stringify({ loadBalancingConfig: [{ [POLICY]: {} }] });

type Wrapper = new (connection: Connection) => Connection;
/** One class for each copy: calls pass through its objects. */
const wrappers = new WeakMap<GrpcJs['experimental'], Wrapper>();

/** The same connection, for a balancing policy. */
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

/** The attempts of one connection. A client that looks up its address again holds it twice for a moment. */
class Attempts {
  /** What grpc-js gives to `net.connect`. */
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

  /** `isUnderWay`: a connection that was made is left to grpc-js, which lets calls end first. */
  letGo(isUnderWay: boolean): void {
    if (--this.#holders === 0 && isUnderWay) this.#last.abort();
  }
}

type Make = experimental.ChannelControlHelper['createSubchannel'];

/**
 * Answers how to make connections that are given up together with the attempt that is under way. It is called once for each copy
 * of grpc-js: a new class for each client would keep V8 from optimizing the calls through it.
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

/** Options of a client that has one connection, of this kind. */
export function dialledWhileWanted(grpc: GrpcJs): { readonly 'grpc.service_config': string } {
  if (!known.has(grpc.experimental)) register(grpc);
  known.add(grpc.experimental);
  return { 'grpc.service_config': CONFIG };
}

/** Otherwise as grpc-js does it by itself. */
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
