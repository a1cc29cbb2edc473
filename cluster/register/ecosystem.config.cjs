// Runs a server under `rollcall register` with PM2. Change the name and the command.
module.exports = {
  apps: [
    {
      name: 'web',
      script: 'rollcall',
      interpreter: 'none',
      args: 'register web -- ./web',
      // Only rollcall gets the stop signal, and forwards it after the drain.
      treekill: false,
      // The default of 1.6 s would end the drain early; see docs/reference/drain-wait.md.
      kill_timeout: 150_000,
    },
  ],
};
