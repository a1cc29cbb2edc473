/**
 * Lab scenarios: faults of the servers, the cluster or the proxy while load is running. A scenario
 * names the affected server, an optional preparation, and actions that run at given fractions of
 * the run. The mark `began` is the start of the fault, and `ended` is when the scenario has undone
 * it.
 */
const SICK = 0;
const [BEGINS, MIDDLE, ENDS] = [0.3, 0.5, 0.65];

const whenSick = (name, about, { begin, end }) => ({
  name,
  about,
  sick: SICK,
  acts: [
    { at: BEGINS, mark: 'began', act: ({ fleet }) => begin(fleet) },
    { at: ENDS, mark: 'ended', act: ({ fleet }) => end(fleet) },
  ],
});

const isWell = (fleet) => fleet.behave(SICK, {});
const last = (fleet) => fleet.places.length - 1;
/** Fraction of the run that a newly started server takes to warm up. */
const FADE_SHARE = 0.1;

const joining = (name, about, balancingFor) => ({
  name,
  about,
  balancingFor,
  newcomer: true,
  prepare: ({ fleet }) => fleet.end(last(fleet), 'SIGTERM'),
  acts: [
    {
      at: BEGINS,
      mark: 'began',
      act: ({ fleet, seconds }) =>
        fleet.start(last(fleet), { factor: 10, fadeMs: seconds * FADE_SHARE * 1000 }),
    },
  ],
});

async function restartEach({ fleet }) {
  for (const { place } of fleet.places) {
    await fleet.end(place, 'SIGTERM');
    await fleet.start(place);
  }
}

export const SCENARIOS = [
  { name: 'steady', about: 'no faults', acts: [] },
  whenSick('slow', 'one server takes ten times as long', {
    begin: (fleet) => fleet.behave(SICK, { factor: 10 }),
    end: isWell,
  }),
  whenSick('failing', 'one server immediately fails half of its requests', {
    begin: (fleet) => fleet.behave(SICK, { errorPercent: 50 }),
    end: isWell,
  }),
  whenSick('hanging', 'one server accepts requests but never responds', {
    begin: (fleet) => fleet.behave(SICK, { isHung: true }),
    end: isWell,
  }),
  whenSick('frozen', 'one process is paused (SIGSTOP)', {
    begin: (fleet) => fleet.signal(SICK, 'SIGSTOP'),
    end: (fleet) => fleet.signal(SICK, 'SIGCONT'),
  }),
  whenSick('killed', 'one server is killed (SIGKILL) and started again', {
    begin: (fleet) => fleet.end(SICK, 'SIGKILL'),
    end: (fleet) => fleet.start(SICK),
  }),
  joining('joins', 'a cold server joins, ten times as slow at first', () => ({})),
  joining('joins-slowly', 'a cold server joins, with slow start enabled', (seconds) => ({
    slowStartMs: Math.round(seconds * FADE_SHARE * 2 * 1000),
  })),
  {
    name: 'rolling',
    about: 'every server is restarted in turn (SIGTERM)',
    acts: [{ at: BEGINS, act: restartEach }],
  },
  {
    name: 'cluster-down',
    about:
      'every member of the cluster is killed; the caller is restarted meanwhile; the members come back',
    onlyRoll: true,
    acts: [
      { at: BEGINS, act: ({ cluster }) => cluster.killAll() },
      { at: MIDDLE, act: ({ restartCaller }) => restartCaller() },
      { at: ENDS, act: ({ cluster }) => cluster.startAll() },
    ],
  },
  {
    name: 'hop-dies',
    about: 'the proxy is killed and restarted; client-side balancers have no proxy to lose',
    onlyHop: true,
    acts: [
      { at: BEGINS, act: ({ hop }) => hop.kill() },
      { at: ENDS, act: ({ hop }) => hop.begin() },
    ],
  },
];

/** Returns the time window of the fault, or the whole run for a scenario without one. */
export const windowOf = ({ acts, name }, seconds) =>
  acts.length === 0
    ? { name, fromMs: 0, toMs: seconds * 1000 }
    : { name, fromMs: BEGINS * seconds * 1000, toMs: ENDS * seconds * 1000 };
