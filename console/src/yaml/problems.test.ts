import { expect, test } from "vitest";
import { ApiError } from "../api/session";
import { findLine, locateError, parsePath, parseText } from "./problems";

const TEXT = `apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  replicas: -1
  template:
    spec:
      containers:
        - name: app
        - name: app
          ports:
            - containerPort: 99999
`;

function problemsOf(error: ApiError) {
  const { documents, lines } = parseText(TEXT);
  const document = documents[0]?.document;
  if (!document) throw new Error("the text has no document");
  return locateError(error, document, lines);
}

test("a path is split into keys and indexes", () => {
  expect(parsePath("spec.containers[0].image")).toEqual(["spec", "containers", 0, "image"]);
  expect(parsePath("metadata.labels[example.com/name]")).toEqual(["metadata", "labels", "example.com/name"]);
});

test("each rejected field is located", () => {
  const causes = [
    { field: "spec.replicas", message: "must be greater than or equal to 0" },
    { field: "spec.template.spec.containers[1].ports[0].containerPort", message: "must be between 1 and 65535" },
  ];
  expect(problemsOf(new ApiError(422, "invalid", "Invalid", causes)).map(({ line }) => line)).toEqual([6, 13]);
});

test("a missing field is located at its parent", () => {
  const causes = [{ field: "spec.template.spec.containers[0].image", message: "Required value" }];
  expect(problemsOf(new ApiError(422, "invalid", "Invalid", causes))).toEqual([
    { line: 10, message: "spec.template.spec.containers[0].image: Required value" },
  ]);
});

test("unknown fields are located by the text of the error", () => {
  const message = 'strict decoding error: unknown field "spec.template.spec.container", unknown field "spec.replicas"';
  expect(problemsOf(new ApiError(400, message)).map(({ line }) => line)).toEqual([8, 6]);
});

test("a key with dots is located", () => {
  const { documents, lines } = parseText("data:\n  a: x\n  b.c: 1\n");
  expect(findLine(documents[0]!.document, lines, parsePath("data.b.c"))).toBe(3);
});

test.each([
  ["a: 1\nhost: *.example.com\n", 2],
  ["", 1],
  ["# only a comment\n", 1],
  ["a: 1\n---\nb: {<<: 1}\n", 3],
])("%j has a problem in line %i", (text, line) => expect(parseText(text).problems).toMatchObject([{ line }]));

test("a syntax error has a line", () => {
  expect(parseText("a: 1\nb: [1\n").problems[0]?.line).toBeGreaterThan(1);
});

test("each document keeps its text", () => {
  const { documents } = parseText("  a: 9007199254740993\n  b: 0644\n---\nc: |+\n  x\n\n");
  expect(documents.map(({ text }) => text)).toEqual(["  a: 9007199254740993\n  b: 0644\n", "---\nc: |+\n  x\n\n"]);
});

test("documents without content are ignored", () => {
  expect(parseText("---\na: 1\n---\n# nothing\n---\nb: 2\n").documents).toHaveLength(2);
});
