import type { Run, SwarmdCommand } from '../command.ts';

export function registerInstall(_program: SwarmdCommand, _run: Run): void {}
