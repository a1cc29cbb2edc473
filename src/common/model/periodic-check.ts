/** Health checks that the registering program runs itself. */

/**
 * An application's health check. It passes only by returning `true` in time, and the message of an
 * error that it throws becomes the check's output. `signal` aborts on timeout.
 */
export type CheckFunction = (check: { readonly signal: AbortSignal }) => boolean | Promise<boolean>;

/** A health check that this process runs periodically, and whose status it reports. */
export interface PeriodicCheck {
  /** Unique among the checks of the instance. */
  readonly id: string;
  /**
   * A function, or the URL to probe: `http(s)://…`, `tcp://HOST:PORT` or
   * `grpc(s)://HOST:PORT[/service]`. `/path` and `:PORT/path` refer to the instance's own address.
   */
  readonly probe: string | CheckFunction;
  /** The interval between checks, in milliseconds. Default: 5000. */
  readonly intervalMs?: number | undefined;
  /** The timeout of each check, in milliseconds. Default: 2000. */
  readonly timeoutMs?: number | undefined;
  /** The number of consecutive successes that make the check passing. Default: 1. */
  readonly successesBeforePassing?: number | undefined;
  /** The number of consecutive failures that make the check critical. Default: 2. */
  readonly failuresBeforeCritical?: number | undefined;
  /** The HTTP method. Default: GET. */
  readonly method?: string | undefined;
  /** HTTP request headers. They are not sent to another origin after a redirect. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** The HTTP request body. */
  readonly body?: string | undefined;
  /** If true, up to 10 HTTP redirects are followed. By default a redirect is a failure. */
  readonly followRedirects?: boolean | undefined;
  /** If true, the server's certificate is not verified. */
  readonly tlsSkipVerify?: boolean | undefined;
}

/** Splits a registration's checks into probes to run and results that the application reports. */
export function splitChecks<Other extends object>(
  checks: readonly (PeriodicCheck | Other)[],
): { readonly periodic: PeriodicCheck[]; readonly others: Other[] } {
  const isPeriodic = (check: unknown): check is PeriodicCheck =>
    (check as Partial<PeriodicCheck> | undefined)?.probe !== undefined;
  const others = checks.filter((check): check is Other => !isPeriodic(check));
  return { periodic: checks.filter(isPeriodic), others };
}
