/** The input of a terminal, and the recognition of a missing shell. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { inputFrames, isMissingProgram } from '../../../../src/dashboard/browser/pages/terminal/exec.ts';

it('sends a long paste in pieces that give the same bytes', () => {
  const text = '日本語ü'.repeat(20_000);
  const pieces = inputFrames(new TextEncoder().encode(text)).map((frame) =>
    Buffer.from(frame.kind === 'data' ? frame.bytes : '', 'base64'),
  );
  assert.equal(pieces.length, 14);
  assert.equal(Buffer.concat(pieces).toString(), text);
});

it("tells a runtime's missing program from a command that a shell did not find", () => {
  assert.ok(isMissingProgram('exec: "sh": executable file not found in $PATH: unknown'));
  assert.ok(isMissingProgram('crun: executable file `sh` not found in $PATH: No such file or directory'));
  assert.ok(isMissingProgram('exec: "/bin/sh": stat /bin/sh: no such file or directory'));
  assert.ok(!isMissingProgram('sh: vim: not found'));
});
