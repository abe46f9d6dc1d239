image: {tag: 3.7.1}
global: {checkNewVersion: false}
