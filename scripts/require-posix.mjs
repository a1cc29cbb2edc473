/** Ends a script that cannot run on Windows. Import it first, so that nothing is installed in vain. */
if (process.platform === 'win32') {
  process.stderr.write(
    "Rollcall's tests and benchmarks need POSIX signals and file modes, which Windows lacks. " +
      'Run them in WSL (`wsl --install`), in a clone of its own.\n' +
      '`npm start`, `npm run build` and `npm run test:platform` work on Windows.\n',
  );
  process.exit(1);
}
