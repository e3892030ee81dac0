import type { Run, SwarmdCommand } from '../command.ts';

export function registerDoctor(_program: SwarmdCommand, _run: Run): void {}
