name: Results from a real card
description: Report what kubectl ndev check found on your hardware, whether it passed or failed.
title: "Card report: "
body:
  - type: markdown
    attributes:
      value: |
        Run `kubectl ndev check --devices --wiring --report report.md` on a test cluster. The file has no name or
        address of your cluster, but the command's own output does. This issue is public.
  - type: input
    id: card
    attributes:
      label: Card
      description: The vendor and the model of each tested card.
    validations:
      required: true
  - type: input
    id: switch
    attributes:
      label: Switch
      description: The vendor and the model, if you tested the wiring.
  - type: textarea
    id: report
    attributes:
      label: Report
      description: Paste the content of report.md.
    validations:
      required: true
  - type: textarea
    id: failures
    attributes:
      label: Failures
      description: If a test failed, paste its lines of the output, without the names that you want to keep private.
      render: text
