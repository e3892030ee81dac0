import type { Run, SwarmdCommand } from '../command.ts';

export function registerContext(_program: SwarmdCommand, _run: Run): void {}
