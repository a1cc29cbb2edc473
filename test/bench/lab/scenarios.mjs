/**
 * Lab scenarios: faults of the servers, the cluster or the proxy while load is running. A scenario
 * names the affected server, an optional preparation, and actions that run at given fractions of
 * the run. The mark `started` is the start of the fault, and `ended` is when the scenario has undone
 * it.
 */
const FAULTY_SERVER = 0;
const [FAULT_START, MIDDLE, FAULT_END] = [0.3, 0.5, 0.65];

const faultScenario = (name, about, { begin, end }) => ({
  name,
  about,
  faultySlot: FAULTY_SERVER,
  acts: [
    { at: FAULT_START, mark: 'started', act: ({ fleet }) => begin(fleet) },
    { at: FAULT_END, mark: 'ended', act: ({ fleet }) => end(fleet) },
  ],
});

const restoreHealth = (fleet) => fleet.behave(FAULTY_SERVER, {});
const lastServerIndex = (fleet) => fleet.slots.length - 1;
/** Fraction of the run that a newly started server takes to warm up. */
const FADE_SHARE = 0.1;

const joinScenario = (name, about, balancingFor) => ({
  name,
  about,
  balancingFor,
  addsServer: true,
  prepare: ({ fleet }) => fleet.end(lastServerIndex(fleet), 'SIGTERM'),
  acts: [
    {
      at: FAULT_START,
      mark: 'started',
      act: ({ fleet, seconds }) =>
        fleet.start(lastServerIndex(fleet), { factor: 10, fadeMs: seconds * FADE_SHARE * 1000 }),
    },
  ],
});

async function restartEach({ fleet }) {
  for (const { slot } of fleet.slots) {
    await fleet.end(slot, 'SIGTERM');
    await fleet.start(slot);
  }
}

export const SCENARIOS = [
  { name: 'steady', about: 'no faults', acts: [] },
  faultScenario('slow', 'one server takes ten times as long', {
    begin: (fleet) => fleet.behave(FAULTY_SERVER, { factor: 10 }),
    end: restoreHealth,
  }),
  faultScenario('failing', 'one server immediately fails half of its requests', {
    begin: (fleet) => fleet.behave(FAULTY_SERVER, { errorPercent: 50 }),
    end: restoreHealth,
  }),
  faultScenario('hanging', 'one server accepts requests but never responds', {
    begin: (fleet) => fleet.behave(FAULTY_SERVER, { isHung: true }),
    end: restoreHealth,
  }),
  faultScenario('frozen', 'one process is paused (SIGSTOP)', {
    begin: (fleet) => fleet.signal(FAULTY_SERVER, 'SIGSTOP'),
    end: (fleet) => fleet.signal(FAULTY_SERVER, 'SIGCONT'),
  }),
  faultScenario('killed', 'one server is killed (SIGKILL) and started again', {
    begin: (fleet) => fleet.end(FAULTY_SERVER, 'SIGKILL'),
    end: (fleet) => fleet.start(FAULTY_SERVER),
  }),
  joinScenario('joins', 'a cold server joins, ten times as slow at first', () => ({})),
  joinScenario('joins-slowly', 'a cold server joins, with slow start enabled', (seconds) => ({
    slowStartMs: Math.round(seconds * FADE_SHARE * 2 * 1000),
  })),
  {
    name: 'rolling',
    about: 'every server is restarted in turn (SIGTERM)',
    acts: [{ at: FAULT_START, act: restartEach }],
  },
  {
    name: 'cluster-down',
    about:
      'every member of the cluster is killed; the caller is restarted meanwhile; the members come back',
    onlyDiscovery: true,
    acts: [
      { at: FAULT_START, act: ({ cluster }) => cluster.killAll() },
      { at: MIDDLE, act: ({ restartCaller }) => restartCaller() },
      { at: FAULT_END, act: ({ cluster }) => cluster.startAll() },
    ],
  },
  {
    name: 'hop-dies',
    about: 'the proxy is killed and restarted; client-side balancers have no proxy to lose',
    onlyHop: true,
    acts: [
      { at: FAULT_START, act: ({ hop }) => hop.kill() },
      { at: FAULT_END, act: ({ hop }) => hop.begin() },
    ],
  },
];

/** Returns the time window of the fault, or the whole run for a scenario without one. */
export const getFaultWindow = ({ acts, name }, seconds) =>
  acts.length === 0
    ? { name, fromMs: 0, toMs: seconds * 1000 }
    : { name, fromMs: FAULT_START * seconds * 1000, toMs: FAULT_END * seconds * 1000 };
